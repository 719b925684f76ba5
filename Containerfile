# `cargo xtask package image` builds this file. It first collects the context: the static binary, a shell and basic tools.
FROM scratch
COPY . /
RUN ["/usr/bin/busybox", "sh", "/lay-out-image"]

LABEL org.opencontainers.image.title="Quipu" \
      org.opencontainers.image.description="A replicated commit log that speaks Apache Kafka's protocol"
# QUIPU_CONTAINER selects the defaults in docs/reference/container-image.md.
ENV PATH=/usr/local/bin:/usr/bin QUIPU_CONTAINER=1
# The data directories belong to group 0, so the image also runs as any other user id.
USER 1000:0
VOLUME /var/lib/quipu
EXPOSE 9092 9404
HEALTHCHECK --interval=5s --timeout=5s --start-period=10m CMD ["quipu", "ready"]
STOPSIGNAL SIGTERM
# There is no ENTRYPOINT, because compose files replace the command by scripts of their own.
CMD ["quipu", "serve"]
