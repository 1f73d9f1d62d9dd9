"""mDNS: two instances of zeroconf on loopback find one another; nothing is announced where links are not encrypted."""

from __future__ import annotations

import builtins
import os
import socket
from typing import Any

import ifaddr
import pytest
from zeroconf import ServiceInfo

from kvnode.cli.main import main
from kvnode.data.system.extras import install_command
from kvnode.node.config.load import ConfigError, load
from kvnode.node.config.model import NodeConfig
from kvnode.node.errors import StartError
from kvnode.node.peers import mdns
from kvnode.transport.address import parse_address

LOOPBACK = ["127.0.0.1"]


@pytest.fixture
def service() -> str:
    """A type of service that no other test uses at the same time."""
    return f"_kvt{os.getpid()}._tcp.local."


@pytest.mark.slow
@pytest.mark.anyio
async def test_a_node_that_is_announced_is_found(service: str) -> None:
    async with mdns.announced(
        "attic.1", "house", LOOPBACK, 27590, encrypted=True, service=service, interfaces=LOOPBACK
    ):
        found: list[mdns.Found] = []
        for seconds in (0.7, 2.0, 6.0):  # as long as a slow machine needs
            found = found or await mdns.find(seconds, service=service, interfaces=LOOPBACK)
    assert found == [mdns.Found("attic.1", ("127.0.0.1:27590",), "house")]


@pytest.mark.slow
@pytest.mark.anyio
async def test_two_clusters_may_have_a_node_of_one_name(service: str) -> None:
    options = {"encrypted": True, "service": service, "interfaces": LOOPBACK}
    async with (
        mdns.announced("raspberrypi", "kvnode", LOOPBACK, 1, **options),
        mdns.announced("raspberrypi", "kvnode", LOOPBACK, 2, **options),
    ):
        for seconds in (0.7, 2.0, 6.0):
            if len(found := await mdns.find(seconds, service=service, interfaces=LOOPBACK)) == 2:
                break
    assert [node.addresses for node in found] == [("127.0.0.1:1",), ("127.0.0.1:2",)]


def test_only_announcements_of_the_own_network_are_dialled(monkeypatch: pytest.MonkeyPatch) -> None:
    ips = [
        ifaddr.IP("127.0.0.1", 8, "lo"),
        ifaddr.IP("192.0.2.7", 24, "eth0"),
        ifaddr.IP(("fd00::7", 0, 0), 64, "eth0"),
    ]
    monkeypatch.setattr(ifaddr, "get_adapters", lambda: [ifaddr.Adapter("eth0", "eth0", ips)])
    announced = ["192.0.2.8:1", "[fd00::8]:1", "198.51.100.8:1", "127.0.0.1:1", "192.0.2.8:0"]
    assert [text for text in announced if mdns.is_neighbour(parse_address(text))] == announced[:2]


@pytest.mark.parametrize(("text", "value"), [("false", False), ("auto", "auto")])
def test_the_setting_comes_from_the_environment(text: str, value: object) -> None:
    assert load(env={"KVNODE_MDNS": text}, flags={"name": "a", "store": "memory"}).config.mdns == value


@pytest.mark.anyio
async def test_nothing_is_announced_where_links_are_not_encrypted(monkeypatch: pytest.MonkeyPatch) -> None:
    def never(*_: object) -> None:
        raise AssertionError("it was announced")

    monkeypatch.setattr(mdns, "_announce", never)
    with pytest.raises(StartError, match="only if its links are encrypted"):
        async with mdns.announced("attic", "house", LOOPBACK, 27590, encrypted=False):
            pass


def test_the_setting_is_refused_as_long_as_there_is_no_encryption() -> None:
    assert not NodeConfig("a").encrypted
    with pytest.raises(ConfigError, match="--mdns: mdns: expected false, because a node announces itself only in"):
        load(env={}, flags={"name": "a", "store": "memory", "mdns": True})
    assert load(env={}, flags={"name": "a", "store": "memory"}).config.mdns == "auto"


def test_what_strangers_say_is_taken_with_care() -> None:
    addresses = [socket.inet_aton(f"10.0.0.{n}") for n in range(20)]
    properties = {"name": b"x\x1b[2J", "cluster": b"\xff"}
    info = ServiceInfo(mdns.SERVICE, f"x.{mdns.SERVICE}", addresses=addresses, port=1, properties=properties)
    found = mdns.found_of(info, mdns.SERVICE)
    assert (found.name, len(found.addresses), found.cluster) == ("x\x1b[2J", mdns.MOST_ADDRESSES, "\ufffd")


def test_find_for_people_and_scripts(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    asked: list[Any] = []

    async def find(seconds: float, *, interfaces: Any) -> list[mdns.Found]:
        asked.append((seconds, interfaces))
        return [mdns.Found("at\x1btic", ("10.0.0.1:27590",), "house"), mdns.Found("b", (), "other")]

    monkeypatch.setattr(mdns, "find", find)
    assert main(["node", "find", "--cluster", "house", "--interface", "10.0.0.9", "--seconds", "0.5"]) == 0
    assert capsys.readouterr().out.splitlines()[1].split() == ["at\\x1btic", "house", "10.0.0.1:27590"]
    assert asked == [(0.5, ("10.0.0.9",))]
    assert main(["node", "find", "--cluster", "none"]) == 0
    assert capsys.readouterr().out.endswith("no nodes found\n")
    assert main(["node", "find", "--format", "jsonl"]) == 0
    assert capsys.readouterr().out.splitlines()[1] == '{"name": "b", "cluster": "other", "addresses": []}'


def test_without_the_library_it_says_what_to_install(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    real = builtins.__import__

    def without(name: str, *args: Any, **options: Any) -> Any:
        if name == "zeroconf":
            raise ImportError(name)
        return real(name, *args, **options)

    monkeypatch.setattr(builtins, "__import__", without)
    assert main(["node", "find"]) == 70
    assert capsys.readouterr().err == f"kv: {mdns.MISSING}: {install_command('mdns')}\n"
