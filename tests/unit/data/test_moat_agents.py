"""MoaT's configuration, converted and then read by each agent's own planner."""

from __future__ import annotations

import io
from ipaddress import ip_address

import pytest

from kvagents.framework.planning.config import Config
from kvagents.framework.running.registry import load
from kvagents.inv.cabling import far_end
from kvagents.inv.check import check
from kvagents.inv.fields import Port
from kvagents.inv.model import Inventory
from kvnode.cli.commands.import_moat_agents import add_agents
from kvnode.core.path import Path
from kvnode.data.importing.moat import read_state
from tests.support.moat import MoatFile, MoatPath

A, B, C = (MoatPath(("home", name)) for name in "abc")


def converted(kind, entries):
    file = MoatFile()
    file.entry("delay", value=7)
    for key, value in entries.items():
        file.entry(".moat", "kv", kind, *key, value=value)
    values = read_state(io.BytesIO(file.data)).values
    report = add_agents(values)
    return {path: value for path, value in values.items() if path[0] in ("agent", "inv")}, report


def planned(kind, entries):
    new, report = converted(kind, entries)
    assert report["not_converted"] == []
    (root,) = report["converted"]
    plan = load(kind).plan(Config(Path.parse(root), new))
    assert plan.problems == ()
    return list(plan.bindings.values()), list(new.values()), str(report["review"])


def test_onewire():
    entries = {
        ("server", "cellar"): {"server": {"host": "::1"}},
        ("server", "roof"): {"server": {"host": "roof"}},
        (0x28,): {"interval": 30},
        (0x28, 0xAB, "temperature"): {"dest": A, "dest_attr": ["t"]},
        (0x29, 1, "PIO", 3): {"src": B},
        (0x1D, 1, "counter.A"): {"dest": C},
    }
    bindings, new, review = planned("onewire", entries)
    assert {(one.polled.host, one.polled.port) for one in bindings} == {("::1", 4304)}
    assert {"attr": "temperature", "dest": "home.a.t", "interval": 30} in new
    assert {"attr": "PIO.3", "src": "home.b", "restore": True} in new
    assert "28.0000000000AB" in {path[3] for path in converted("onewire", entries)[0] if path[3:]}
    assert "agent.onewire.house.roof" in review


def test_knx():
    entries = {
        ("bus", "gw"): {"host": "gw.lan"},
        ("bus", 1): {"mode": "binary"},
        ("bus", 1, 2, 3): {"type": "out", "src": A},
        ("bus", 1, 2, 4): {"type": "in", "mode": "temperature", "dest": list(B)},
        ("bus", 2): {"present": False},
        ("bus", 2, 0, 1): {"type": "in", "mode": "percent", "dest": C, "present": True},
    }
    (lamp, sensor), _, _ = planned("knx", entries)
    assert (lamp.address, lamp.datapoint.number, lamp.output.src) == (0x0A03, "1.001", A)
    assert (sensor.datapoint.number, sensor.input.dest) == ("9.001", B)


def test_knx_values_keep_their_units():
    from xknx.dpt import DPTNumeric

    modes = sorted({one.value_type for one in DPTNumeric.dpt_class_tree() if one.value_type})
    entries = {("b", 1, 0, at): {"type": "in", "mode": mode, "dest": [mode]} for at, mode in enumerate(modes)}
    points, _, _ = planned("knx", entries | {("b", "gw"): {"host": "gw"}})
    assert len(points) == len(modes)
    for point in points:
        assert point.datapoint.scale * point.input.converter.scale == pytest.approx(1), point.input.dest


def test_gpio():
    entries = {
        ("pi", "chip"): {"type": "input", "low": True},
        ("pi", "chip", 1): {"mode": "count", "count": False, "dest": A},
        ("pi", "chip", 2): {"mode": "button", "dest": B, "t_bounce": 0.1},
        ("pi", "chip", 3): {"type": "output", "mode": "oneshot", "src": C, "t_on": ["delay"], "low": False},
        ("pi", "chip", 4): {"type": "output", "mode": "write", "src": C},
    }
    (meter, button, valve), _, review = planned("gpio", entries)
    assert (meter.chip, meter.settings.edges, meter.settings.active_low) == ("chip", "falling", False)
    assert (button.settings.active_low, button.settings.debounce_s, valve.times.t_on) == (True, 0.1, 7)
    assert "disabled" in review


def test_wago():
    entries = {
        ("w",): {"server": {"host": "wago"}},
        ("w", "input", 1, 1): {"present": True},
        ("w", "input", 1, 2): {"mode": "count", "count": None, "dest": A},
        ("w", "output", 2, 1): {"mode": "write", "rest": True, "src": B, "state": C},
    }
    bindings, new, _ = planned("wago", entries)
    assert len(bindings) == 2
    assert new == [
        {"host": "wago:29995", "poll": 0.1},
        {"card": 1, "channel": 2, "mode": "count", "dest": "home.a", "edges": "both", "interval": 1},
        {"card": 2, "channel": 1, "mode": "write", "src": "home.b", "state": "home.c", "active_low": True},
    ]


def test_akumuli_records_only_what_moat_did():
    series = {"source": A, "series": "temp", "tags": {"floor": 1}, "attr": ["t"], "factor": 2, "t_min": 5}
    _, (server, rule), _ = planned("akumuli", {("db",): {"server": {"host": "db"}}, ("db", "x", "y"): series})
    assert server == {"host": "db:8282", "record": False}
    wanted = {"pattern": "home.a", "name": "temp", "tags": {"floor": "1"}, "field": ["t"], "scale": 2, "interval": 5}
    assert rule == wanted | {"record": "gauge"}


def test_inventory():
    printer, switch = ("host", "example", "house", "lp"), ("host", "example", "house", "sw")
    entries = {
        ("vlan", 20): {"name": "iot", "passwd": "hunter2"},
        ("net", 24, int(ip_address("192.0.2.0"))): {"name": "lan", "vlan": "iot", "dhcp": [100, 50]},
        ("net", 64, ip_address("2001:db8::").packed): {"name": "lan6", "master": "lan"},
        printer: {"name": "Printer", "net": "lan", "num": 7, "mac": b"\2\0\0\0\0\7"},
        switch: {"name": "sw", "ports": {"1.3": {"vlan": "iot"}}},
        ("wire", "w1"): {},
        ("cable", "srv", 1): {"a": [MoatPath(printer)], "b": [["wire", "w1"], "a"]},
        ("cable", "srv", 2): {"a": [["wire", "w1"], "b"], "b": [MoatPath(switch), "1.3"]},
    }
    new, report = converted("inventory", entries)
    inventory, port = Inventory(new), Port("printer", "eth0")
    assert check(inventory) == report["not_converted"] == []
    assert list(map(str, inventory.addresses(port))) == ["192.0.2.7", "2001:db8::7"]
    assert (inventory.nets["lan"].dhcp, inventory.nets["lan"].domain) == (range(100, 150), "house.example")
    assert (inventory.ports[port].mac, inventory.hosts["printer"].aliases) == ("02:00:00:00:00:07", ["lp"])
    assert far_end(inventory, port) == Port("sw", "1.3")
    assert "hunter2" not in str((new, report))


@pytest.mark.parametrize(
    ("kind", "key", "value", "why"),
    [
        ("onewire", (0x28, 1, "colour"), {"dest": A}, "has no 'colour'"),
        ("onewire", (0x29, 1, "PIO.1"), {"src": A, "src_attr": ["x"]}, "src_attr"),
        ("knx", ("b", 1, 1, 1), {"type": "in", "mode": "binary", "dest": A}, "gateway"),
        ("gpio", ("pi", "chip", 1), {"type": "input", "mode": "read"}, "'dest' is missing"),
        ("wago", ("w",), {"server": 5}, "wrong type"),
        ("akumuli", ("db",), 5, "not a map"),
        ("inventory", ("cable", "s", 1), {"a": [["host", "x"]], "b": [["host", "y"]]}, "host.x"),
    ],
)
def test_invalid_entries_are_reported_and_left_out(kind, key, value, why):
    new, report = converted(kind, {key: value})
    (failed,) = report["not_converted"]
    assert (new, failed["path"]) == ({}, str(Path((".moat", "kv", kind, *key))))
    assert why in failed["why"]


def test_the_agents_of_distkv_are_converted_unless_moat_has_replaced_them():
    file = MoatFile()
    for root, kind, host in (((".distkv",), "knx", "a"), ((".distkv",), "wago", "b"), ((".moat", "kv"), "wago", "c")):
        key = ("bus", "gateway") if kind == "knx" else ("bus",)
        file.entry(*root, kind, *key, value={"host": host, "server": {"host": host}})
    values = read_state(io.BytesIO(file.data)).values
    report = add_agents(values)
    assert [values[Path(("agent", kind, "bus"))]["host"] for kind in ("knx", "wago")] == ["a:3671", "c:29995"]
    assert [one["path"] for one in report["not_converted"]] == [":.distkv.wago"]
