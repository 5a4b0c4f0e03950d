"""A throwaway broker for tests. With pytest, use the fixtures in pulsemq.pytest_plugin."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Self

_SMALL = (
    "broker.shards=1",
    "broker.reactors=1",
    "broker.pin-threads=false",
    "kafka.port=off",
    "memory.limit=256MiB",
    "storage.journal-size=16MiB",
    "storage.journal-file-size=4MiB",
)
_START_SECONDS = 60


class Broker:
    """Runs a broker on a free loopback port, with a temporary data directory.

    Args:
        settings: Broker settings, such as "memory.limit=1GiB".
        program: The broker's binary. Default: $PULSEMQ_BIN, or pulsemq on the PATH.

    Attributes:
        address: The host:port to pass to connect.
        admin_address: The host:port of the HTTP API.
    """

    def __init__(self, *settings: str, program: str | os.PathLike[str] | None = None) -> None:
        found = program or os.environ.get("PULSEMQ_BIN") or shutil.which("pulsemq")
        if not found:
            raise FileNotFoundError("pulsemq is not on the PATH; install it or set PULSEMQ_BIN")
        values = dict(setting.partition("=")[::2] for setting in (*_SMALL, *settings))
        self._command = [os.fspath(found), *(f"--set={k}={v}" for k, v in values.items())]
        self._directory = tempfile.TemporaryDirectory(prefix="pulsemq")
        self.address = "127.0.0.1:0"
        try:
            self.start()
        except BaseException:
            self._directory.cleanup()
            raise

    def start(self) -> None:
        """Start the broker again after kill, with the same data and address."""
        log, data = (Path(self._directory.name, name) for name in ("log", "data"))
        places = ["--data-dir", str(data), "--listen", self.address, "--admin", "127.0.0.1:0"]
        # The broker would read PULSEMQ_ variables as settings.
        environment = {k: v for k, v in os.environ.items() if not k.startswith("PULSEMQ_")}
        with log.open("wb") as output:
            self._process = subprocess.Popen(
                [*self._command, *places], stdout=output, stderr=output, env=environment
            )
        deadline = time.monotonic() + _START_SECONDS
        while self._process.poll() is None and time.monotonic() < deadline:
            for line in log.read_bytes().split(b"\n")[:-1]:
                if b'"ready"' in line:
                    ready = json.loads(line)
                    self.address, self.admin_address = ready["address"], ready.get("admin", "")
                    return
            time.sleep(0.01)
        self.kill()
        raise RuntimeError(f"the broker did not start: {log.read_text(errors='replace')[-2000:]}")

    def kill(self) -> None:
        """Kill the broker, as a crash would."""
        self._process.kill()
        self._process.wait()

    def close(self) -> None:
        """Kill the broker and delete its data."""
        self.kill()
        self._directory.cleanup()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
