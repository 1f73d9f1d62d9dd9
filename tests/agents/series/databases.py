"""Real databases on the loopback interface, and Home Assistant's tables, for tests and the benchmark."""

from __future__ import annotations

import json
import socket
import subprocess
import time
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

from kvnode.cli.processes.ports import free_port


class Database:
    def __init__(self, folder: Path, *flags: str) -> None:
        self.folder, self.flags, self.port = folder, flags, free_port()
        self.host = f"127.0.0.1:{self.port}"
        self.url = f"http://{self.host}"
        folder.mkdir(exist_ok=True)

    def command(self) -> list[str]:
        raise NotImplementedError

    def values(self) -> list[float]:
        """All values of the metric ``temp``, sorted."""
        raise NotImplementedError

    def __enter__(self) -> None:
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(self.command(), stdout=log, stderr=log)
        while self.process.poll() is None:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", self.port)) == 0:
                    return
            time.sleep(0.02)
        raise AssertionError((self.folder / "log").read_text())

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        self.process.wait(60)

    def fetch(self, path: str, data: bytes | None = None, **query: object) -> bytes:
        with build_opener(ProxyHandler({})).open(f"{self.url}{path}?{urlencode(query)}", data, timeout=60) as reply:
            return bytes(reply.read())


class Victoria(Database):
    def command(self) -> list[str]:
        places = [f"-storageDataPath={self.folder}/data", f"-httpListenAddr={self.host}"]
        return ["victoria-metrics", *places, "-retentionPeriod=100y", "-search.latencyOffset=0s", *self.flags]

    def values(self) -> list[float]:
        self.fetch("/internal/force_flush")
        lines = self.fetch("/api/v1/export", None, **{"match[]": '{__name__=~"temp_.*"}'}).splitlines()
        return sorted(value for line in lines for value in json.loads(line)["values"])

    def count_series(self) -> int:
        self.fetch("/internal/force_flush")
        return len(self.fetch("/api/v1/export", None, **{"match[]": '{__name__!=""}'}).splitlines())


class InfluxDb(Database):
    def command(self) -> list[str]:
        (self.folder / "conf").write_text(
            f'reporting-enabled = false\nreporting-disabled = true\nbind-address = "127.0.0.1:{free_port()}"\n'
            f'[meta]\ndir = "{self.folder}/meta"\n[data]\ndir = "{self.folder}/data"\nwal-dir = "{self.folder}/wal"\n'
            f'[monitor]\nstore-enabled = false\n[http]\nbind-address = "{self.host}"\n'
        )
        return ["influxd", "-config", str(self.folder / "conf")]

    def __enter__(self) -> None:
        super().__enter__()
        self.fetch("/query", b"", q="CREATE DATABASE kvnode")

    def rows(self, query: str) -> list[list[float]]:
        (result,) = json.loads(self.fetch("/query", db="kvnode", q=query, epoch="u"))["results"]
        return [row for series in result.get("series", ()) for row in series["values"]]

    def values(self) -> list[float]:
        return sorted(row[1] for row in self.rows("SELECT value FROM temp"))

    def count_series(self) -> int:
        return len(self.rows("SHOW SERIES"))


class Carbon(Database):
    def command(self) -> list[str]:
        folders = "".join(f"{name}_DIR = {self.folder}\n" for name in ("STORAGE", "LOCAL_DATA", "CONF", "LOG", "PID"))
        (self.folder / "storage-schemas.conf").write_text("[all]\npattern = .*\nretentions = 1s:2d\n")
        (self.folder / "carbon.conf").write_text(
            f"[cache]\n{folders}LINE_RECEIVER_INTERFACE = 127.0.0.1\nLINE_RECEIVER_PORT = {self.port}\n"
            f"PICKLE_RECEIVER_PORT = 0\nCACHE_QUERY_INTERFACE = 127.0.0.1\nCACHE_QUERY_PORT = {free_port()}\n"
            "ENABLE_TAGS = False\nCARBON_METRIC_INTERVAL = 0\n"
        )
        return ["carbon-cache", f"--config={self.folder}/carbon.conf", "--nodaemon", "start"]

    def values(self) -> list[float]:
        command = ["whisper-fetch", "--json", "--from=1", str(self.folder / "home/temp.wsp")]
        found = subprocess.run(command, capture_output=True, check=False).stdout or b'{"values": []}'
        return sorted(value for value in json.loads(found)["values"] if value is not None)

    def count_series(self) -> int:
        return len(list(self.folder.rglob("*.wsp")))


HASS_TABLES = """
CREATE TABLE states_meta (metadata_id INTEGER PRIMARY KEY, entity_id TEXT);
CREATE TABLE state_attributes (attributes_id INTEGER PRIMARY KEY, shared_attrs TEXT);
CREATE TABLE states (state_id INTEGER PRIMARY KEY, metadata_id INTEGER, last_updated_ts FLOAT, state TEXT,
    attributes_id INTEGER, old_state_id INTEGER, context_id_bin BLOB);
CREATE INDEX by_entity ON states (metadata_id, last_updated_ts);
CREATE INDEX by_time ON states (last_updated_ts);
CREATE INDEX by_attributes ON states (attributes_id);
CREATE INDEX by_old_state ON states (old_state_id);
CREATE INDEX by_context ON states (context_id_bin);
CREATE TABLE statistics_meta (id INTEGER PRIMARY KEY, statistic_id TEXT, unit_of_measurement TEXT, has_sum BOOLEAN);
CREATE TABLE statistics (metadata_id INTEGER, start_ts FLOAT, min FLOAT, mean FLOAT, max FLOAT, state FLOAT, sum FLOAT);
CREATE UNIQUE INDEX by_statistic ON statistics (metadata_id, start_ts);
"""
"""The recorder's main columns, and its indexes on states."""
