"""Exports of real servers, started on loopback: ``make proof-imports``.

etcd, redis-server and consul are on conda-forge; redis-dump is on npm.
"""

from __future__ import annotations

import socket
import subprocess
from contextlib import contextmanager

import pytest

from kvnode.cli.processes.ports import free_port
from tests.support.nodes import wait_for

pytestmark = [pytest.mark.proof, pytest.mark.integration]

STORED = {"host/192.168.1.7": "up", "küche/temp": "21.5", "z/Living room": '{\n  "on": true\n}', "pin": "007"}
WANTED = {"host.192:.168:.1:.7": "up", "küche.temp": 21.5, "z.Living:_room": {"on": True}, "pin": "007"}


def run(*command, data=b""):
    return subprocess.run(command, input=data, capture_output=True, check=True, timeout=30).stdout


@contextmanager
def server(command, probe, folder):
    with subprocess.Popen(command.split(), cwd=folder) as process:
        try:
            wait_for(lambda: subprocess.run(probe).returncode == 0, command)
            yield
        finally:
            process.kill()


@pytest.fixture
def imported(tmp_path, kv_here):
    def read(kind, data):
        (tmp_path / "export").write_bytes(data)
        report = kv_here("import", kind, str(tmp_path / "export"), "--dry-run", "--format", "json").json
        return {row["path"]: row["value"] for row in report["values"]}, [row["path"] for row in report["skipped"]]

    return read


@pytest.mark.needs("etcd", "etcdctl")
def test_etcd(tmp_path, imported):
    url, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
    command = f"etcd --listen-client-urls {url} --advertise-client-urls {url} --listen-peer-urls {peer}"
    command += f" --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"
    client = ("etcdctl", "--endpoints", url)
    export = (*client, "get", "", "--prefix", "-w", "json")
    with server(command, export, tmp_path):
        empty = run(*export)
        for key, value in (STORED | {"empty": ""}).items():
            run(*client, "put", f"/{key}", value)
        run(*client, "put", "raw", data=b"\xff\0")
        run(*client, "put", "lock", "1", "--lease", run(*client, "lease", "grant", "600").split()[1])
        data = run(*export)
    assert imported("etcd", empty) == ({}, [])
    assert imported("etcd", data) == (WANTED | {"empty": "", "raw": {"$bytes": "/wA="}}, ["lock"])


@pytest.mark.needs("consul")
def test_consul(tmp_path, imported):
    port = free_port()
    with socket.create_server(("127.0.0.1", 0)) as probe:  # gossip also needs UDP, which free_port() keeps bound
        gossip = probe.getsockname()[1]
    command = f"consul agent -dev -bind 127.0.0.1 -http-port {port} -server-port {free_port()} -dns-port -1"
    command += f" -serf-lan-port {gossip} -serf-wan-port -1 -grpc-port -1 -hcl disable_update_check=true"
    address = f"-http-addr=127.0.0.1:{port}"
    with server(command, ("consul", "kv", "put", address, "folder/"), tmp_path):
        for key, value in STORED.items():
            run("consul", "kv", "put", address, key, value)
        data = run("consul", "kv", "export", address)
    assert imported("consul", data) == (WANTED, [])


@pytest.mark.needs("redis-server", "redis-cli", "redis-dump")
def test_redis(tmp_path, imported):
    port = str(free_port())
    client = ("redis-cli", "-p", port)
    with server(f"redis-server --bind 127.0.0.1 --port {port}", (*client, "ping"), tmp_path):
        for key, value in STORED.items():
            run(*client, "set", key.replace("/", ":"), value)
        run(*client, data=b'hset h a 1\nrpush l b a\nsadd s b a\nzadd r 2 m\nsetex lock 600 1\nset raw "\\xff"\n')
        data = run("redis-dump", "-p", port, "--json")
    collections = {"h": {"a": 1}, "l": ["b", "a"], "s": ["a", "b"], "r": {"m": 2}}
    assert imported("redis", data) == (WANTED | collections, ["lock", "raw"])


@pytest.mark.needs("mosquitto", "mosquitto_pub", "mosquitto_sub")
def test_mosquitto(tmp_path, imported):
    port = str(free_port())
    publish, subscribe = ("mosquitto_pub", "-p", port, "-q", "1", "-r", "-t"), ("mosquitto_sub", "-p", port, "-t", "#")
    with server(f"mosquitto -p {port}", (*publish, "probe", "-n"), tmp_path):
        for key, value in STORED.items():
            run(*publish, key, "-m", value)
        verbose = run(*subscribe, "-C", "4", "-v")
        run(*publish, "picture", "-s", data=b"\xff\xd8\0\1")
        data = run(*subscribe, "-C", "5", "-F", "%j")
    assert imported("mosquitto", verbose) == (WANTED, [])
    assert imported("mosquitto", data) == (WANTED, ["picture"])
