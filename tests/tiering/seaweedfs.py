"""SeaweedFS on loopback."""

import json
import pathlib
import shutil

from launcher import PEER_DISTANCE, Process, free_port
from s3_server import BUCKET, KEY, ROOT, SECRET, settings_for, succeeds


class SeaweedFs:
    """A master, a volume server, a filer and an S3 gateway in one process, with one bucket."""

    def __init__(self, home):
        self.home = home
        self.ports = {part: free_port() for part in ("master", "volume", "filer", "s3")}
        home.mkdir()

    def __enter__(self):
        self.process = Process(self.command(), self.home.with_suffix(".log"))
        try:
            self.process.wait_until("SeaweedFS is ready", self.is_ready)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.end()
        shutil.rmtree(self.home)

        # SeaweedFS has no flag for the place of these files.
        for part, port in self.ports.items():
            for name in (f"{part}-{port}", f"{part}-grpc-{port + PEER_DISTANCE}"):
                pathlib.Path(f"/tmp/seaweedfs-{name}.sock").unlink(missing_ok=True)

    def command(self):
        program = shutil.which("weed") or shutil.which("weed", path=ROOT / "target/seaweedfs/bin")
        assert program, "weed is missing: micromamba create -p target/seaweedfs -c conda-forge seaweedfs"

        identity = {"name": KEY, "credentials": [{"accessKey": KEY, "secretKey": SECRET}], "actions": ["Admin"]}
        identities = self.home / "identities.json"
        identities.write_text(json.dumps({"identities": [identity]}))

        # Each part also takes the port 10,000 above its own, which the launcher keeps free.
        ports = [f"-{part}.port={port}" for part, port in self.ports.items()]
        local = ["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-s3.port.iceberg=0"]
        files = [f"-dir={self.home}", f"-s3.config={identities}", "-master.volumeSizeLimitMB=256", "-volume.max=32"]
        return [program, "-logtostderr", "server", "-s3", *local, *ports, *files]

    def is_ready(self):
        """Makes the bucket, by a file in it that is too large to be kept without a volume."""
        has_bucket = succeeds("PUT", f"http://127.0.0.1:{self.ports['filer']}/buckets/{BUCKET}/ready", bytes(100_000))
        return has_bucket and succeeds("GET", f"http://127.0.0.1:{self.ports['s3']}/healthz")

    def settings(self):
        return settings_for(self.ports["s3"])
