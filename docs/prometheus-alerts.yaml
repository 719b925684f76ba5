# Alert rules for Prometheus. Add this file to `rule_files`, and scrape every node of a cluster in the job `quipu`.
# For another name, replace job="quipu". For several clusters, give each its own job and write job=~"quipu.*".
# The thresholds are starting points. The annotation `action` of each alert says what to do.
groups:
  - name: quipu-cluster
    rules:
      - alert: QuipuNodeDown
        expr: up{job="quipu"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          action: >-
            Read the node's log, and start the node if it has stopped. If it does not start, run `quipu doctor
            --local` with its settings.

      - alert: QuipuNodeNotReady
        expr: quipu_ready{job="quipu"} == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs, but is not ready."
          action: >-
            Read the reasons at /health/ready of the node. While its replicas are catching up, stop no other
            broker.

      - alert: QuipuNoActiveController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job="quipu"}) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no active controller, so no leader can be elected."
          action: >-
            Start the voters that `quipu cluster health` names. If a majority of them is lost for good,
            recover the quorum as docs/operating.md describes.

      - alert: QuipuBrokerFenced
        expr: sum by (job) (kafka_controller_kafkacontroller_fencedbrokercount{job="quipu"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Fenced brokers: {{ $value }}."
          action: >-
            Run `quipu cluster health` to find the brokers, and check their processes, disks and links. If a
            broker is gone for good, reassign its replicas and unregister it.

  - name: quipu-partitions
    rules:
      - alert: QuipuPartitionsOffline
        expr: sum by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job="quipu"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader, and cannot be read or written."
          action: >-
            Start the brokers that `quipu cluster health` and the controller's log name. Run `quipu cluster
            elect --unclean` only if they cannot return, because it can lose records.

      - alert: QuipuPartitionsUnderMinIsr
        expr: kafka_server_replicamanager_underminisrpartitioncount{job="quipu"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions that {{ $labels.instance }} leads refuse writes with acks=all."
          action: >-
            Bring back the replicas that `quipu cluster health` names. Stop no other broker. Do not lower
            min.insync.replicas while health reports damaged records.

      - alert: QuipuPartitionsUnderReplicated
        expr: kafka_server_replicamanager_underreplicatedpartitions{job="quipu"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} partitions that {{ $labels.instance }} leads have a replica out of sync."
          action: >-
            Run `quipu cluster health`, and check the disk and the links of the follower that it names. If a
            reassignment is under way, check its throttle.

      - alert: QuipuReplicasOffline
        expr: kafka_server_replicamanager_offlinereplicacount{job="quipu"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} replicas on {{ $labels.instance }} are offline."
          action: >-
            Run `quipu cluster health` for the reason, and delete no files: the replica may be the only copy
            of some records. If no replica is intact, follow docs/operating.md.

      - alert: QuipuUncleanElection
        expr: increase(kafka_controller_controllerstats_uncleanleaderelections_total{job="quipu"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A replica that may lack committed records has become a leader."
          action: >-
            Find the partition in the controller's log, and tell the owners of its topic. Replicas that return
            keep the lost records in .diverged files.

  - name: quipu-disks
    rules:
      - alert: QuipuDiskStalled
        expr: quipu_disk_stalled{job="quipu"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} completes no writes."
          action: >-
            Check the device and the kernel's log. Other brokers take over, and this one returns by itself
            once its disk works. A restart does not help.

      - alert: QuipuLogsFailing
        expr: quipu_failing_logs{job="quipu"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} keeps failing to read or write {{ $value }} logs."
          action: >-
            Read the error in the broker's log. If it has no file descriptors left, raise `ulimit -n`.
            Otherwise check the disk.

      - alert: QuipuLogDirOffline
        expr: quipu_offline_log_dirs{job="quipu"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} log directories offline."
          action: >-
            Run `quipu cluster health` for the directory and the reason. Repair or mount its disk and restart
            the broker, or replace the disk and start it once with --replaced-log-dir.

      - alert: QuipuDiskAlmostFull
        expr: quipu_disk_free_bytes{job="quipu"} / quipu_disk_size_bytes{job="quipu"} < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left."
          action: >-
            Grow the volume, lower retention.ms or retention.bytes with `quipu topic alter`, or move replicas
            with `quipu cluster reassign`. Below quipu.disk.reserve.bytes, writes are refused.

  - name: quipu-clients
    rules:
      - alert: QuipuConsumerGroupStuck
        expr: >-
          sum by (job, consumergroup, topic) (kafka_consumergroup_lag_sum{job="quipu"}) > 0
          and
          sum by (job, consumergroup, topic) (changes(kafka_consumergroup_current_offset_sum{job="quipu"}[5m])) == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value }} records behind in {{ $labels.topic }}, and does not advance."
          action: >-
            Run `quipu group describe GROUP --history` to see its members and rebalances. If it reads with
            read_committed, look for an open transaction with `quipu txn list --longer-than 60`.

      - alert: QuipuCertificateExpiresSoon
        expr: quipu_certificate_days_left{job="quipu"} < 14
        labels: {severity: warning}
        annotations:
          summary: "The certificate of listener {{ $labels.listener }} on {{ $labels.instance }} has less than 14 days left."
          action: >-
            Replace the keystore's file; no restart is needed. The listener `peer` is the port for other
            nodes. With an expired certificate, the node is not ready.

      - alert: QuipuConnectionsRefused
        expr: rate(quipu_connections_refused_total{job="quipu"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections at a limit."
          action: >-
            Find the address and the limit in the broker's log. Repair a client that leaks connections, or
            raise max.connections.per.ip, max.connections or `ulimit -n`.

      - alert: QuipuLoginsFailing
        expr: rate(quipu_logins_failed_total{job="quipu"}[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "TLS handshakes or SASL logins keep failing at {{ $labels.instance }}."
          action: >-
            Find the addresses in the broker's log. Correct the credentials of your own clients, and limit
            others with the quota connection_creation_rate.

      - alert: QuipuMetricsDropped
        expr: quipu_metrics_dropped_series{job="quipu"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} leaves {{ $value }} series out of /metrics."
          action: >-
            Raise quipu.metrics.max.series. Until then, figures of some topics, groups or partitions are
            missing.
