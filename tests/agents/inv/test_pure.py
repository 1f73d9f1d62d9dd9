"""The model, its checks and edits, and the file formats."""

from __future__ import annotations

import json
from datetime import UTC, datetime

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvagents.inv import fields, views
from kvagents.inv.agent import _read_leases
from kvagents.inv.check import check
from kvagents.inv.command import READERS, WRITERS
from kvagents.inv.edit import Draft
from kvagents.inv.fields import Port
from kvagents.inv.formats import dhcp, dnsmasq, hosts, lldp, netbox
from kvagents.inv.formats.merge import Merge, decode, merge_into
from kvagents.inv.model import Inventory
from kvagents.inv.sightings import Sightings, read_leases
from kvnode.client import ABSENT
from kvnode.core.path import Path
from tests.agents.inv.house import HOUSE, MAC, house

P = Path.parse


def imported(tool: str, files: dict[str, str], into: Inventory) -> tuple[Inventory, list[str]]:
    merge = Merge(Draft(into))
    READERS[tool](merge, files)
    return merge.draft.finish()[0], merge.skipped


@pytest.mark.parametrize("text", ["02-00-00-00-00-0A", "0200.0000.000a", "02000000000A", "2:0:0:0:0:a"])
def test_mac_addresses_are_normalized(text):
    assert fields.read_mac(text) == "02:00:00:00:00:0a"


@pytest.mark.parametrize(
    ("path", "value", "message"),
    [
        ("inv.host.x.eth0", {"mac": MAC}, "belongs to both printer and x"),
        ("inv.host.x.eth0", {"to": "switch.p3"}, "already connected"),
        ("inv.host.x.eth0", {"to": "gone.p3"}, "no host 'gone'"),
        ("inv.host.Laser", {}, "the name laser"),
        ("inv.vlan.x", {"id": 20}, "VLAN ID 20"),
        ("inv.net.x", {"prefixes": ["192.0.2.128/25"]}, "overlaps"),
        ("inv.address.things.:255", {"port": "camera.eth0"}, "does not fit"),
        ("inv.address.lan.:150", {"port": "camera.eth0"}, "DHCP pool"),
        ("inv.host.switch.p3", {"native": "iot"}, "does not carry lan"),
        ("inv.seen.020000000099", {"address": "192.0.2.7"}, "in use by 02:00:00:00:00:99"),
    ],
)
def test_check_finds_one_mistake(path, value, message):
    assert any(message in finding.message for finding in check(house({path: value})))
    assert check(house()) == []


@pytest.mark.slow
@pytest.mark.parametrize("junk", ["x\nevil", "evil\n", "a,evil", "=evil", -1, 2**62, True, {"a": 1}, [[]], [9, 999]])
def test_junk_in_any_attribute_breaks_nothing_and_reaches_no_file(junk):
    places = {"vlan": "vlan.iot", "net": "net.lan", "host": "host.printer", "port": "host.printer.eth0"}
    for kind, place in (places | {"address": "address.lan.:7"}).items():
        for value in (junk, *(HOUSE[f"inv.{place}"] | {key: junk} for key in fields.ATTRIBUTES[kind] if key != "area")):
            inventory = house({f"inv.{place}": value, "inv.host.evil:u000a": {}})
            assert check(inventory)
            assert views.listing(inventory, "hosts")
            assert "evil" not in str([netbox.write(inventory), *(write(inventory) for write in WRITERS.values())])


@settings(max_examples=30)
@given(st.sets(st.integers(0, 300)))
def test_free_numbers_are_exactly_the_unused_ones(taken):
    seen = {"inv.seen.020000000099": {"address": "192.0.2.9"}}
    free = house({f"inv.address.lan.:{number}": {} for number in taken} | seen).free("lan")
    assert [n for gap in free for n in gap] == sorted(set(range(1, 255)) - taken - {1, 7, 9, *range(100, 200)})


@pytest.mark.parametrize(
    "old", ["host.panel", "host.router", "host.panel.b3", "host.router.eth0:.20", "net.lan", "vlan.iot"]
)
def test_a_rename_keeps_references_and_can_be_undone(old):
    path, draft = P(f"inv.{old}"), Draft(house())
    draft.rename(path, "new")
    renamed, _ = draft.finish()
    assert draft.changed()
    assert check(renamed) == []
    assert len(renamed.ports) == len(house().ports)
    back = Draft(renamed)
    back.rename(Path((*path[:-1], "new")), path[-1])
    assert back.entries == house().entries


@pytest.mark.parametrize(("moves", "stays"), [("printer", "camera"), ("camera", "printer")])
def test_moving_either_host_resolves_an_address_conflict(moves, stays):
    path = P("inv.address.lan.:7")
    conflicts = {path: [{"port": "printer.eth0"}, {"port": "camera.eth0"}]}
    assert "both printer.eth0 and camera.eth0" in check(house(), conflicts)[0].message
    draft = Draft(house(), conflicts)
    draft.assign(Port(moves, "eth0"), "lan", None)
    assigned = draft.finish()[0].assigned["lan"]
    assert (assigned[2].host, assigned[7].host) == (moves, stays)
    assert path in draft.changed()


def test_exports_rebuild_an_empty_inventory():
    rebuilt, skipped = imported("dnsmasq", {"f": dnsmasq.write(house())}, Inventory({}))
    assert rebuilt.nets["lan"].dhcp == range(100, 200)
    assert "192.0.2.7 printer.house.example laser.house.example printer laser\n" in hosts.write(rebuilt)
    assert f"{MAC},192.0.2.7,printer" in dnsmasq.dhcp_hosts(rebuilt)
    assert all("2001:db8" in note for note in skipped)
    rebuilt, skipped = imported("netbox", netbox.write(house()), Inventory({}))
    assert (rebuilt.cables, rebuilt.assigned, skipped) == (house().cables, house().assigned, [])
    assert list(dnsmasq.dhcp_hosts(rebuilt)) == list(dnsmasq.dhcp_hosts(house()))


@pytest.mark.parametrize(("separator", "encoding"), [(",", "utf-8-sig"), (";", "cp1252"), ("\t", "utf-16")])
def test_netbox_exports_as_spreadsheets_save_them(separator, encoding):
    tables = [
        "ID,Device A,Termination A,Device B,Termination B\n1,Küche AP,eth0,switch,Gi1/0/9",
        "IP Address,Status,Role,DNS Name,Interface,Parent\n203.0.113.5/24,Active,,,eth0,Küche AP",
        "Name,Device,MAC Address,Untagged VLAN,Parent\neth0,Küche AP,02:00:00:00:00:AA,Guests (30),—",
        "Name,Status,Location,Role,IP Address\nKüche AP,Active,Küche,Access Point,203.0.113.5/24",
        "Prefix,Status,VLAN,Role\n203.0.113.0/24,Active,Guests (30),",
    ]
    saved = [f"Export\n\n{table}\n,,\n".replace(",", separator).replace("\n", "\r\n") for table in tables]
    after, skipped = imported("netbox", {str(n): decode(one.encode(encoding)) for n, one in enumerate(saved)}, house())
    assert skipped == []
    assert {str(path): after.entries[path] for path in after.entries.keys() - house().entries.keys()} == {
        "inv.vlan.guests": {"id": 30},
        "inv.net.net-203-0-113-0": {"prefixes": ["203.0.113.0/24"], "vlan": "guests"},
        "inv.host.kuche-ap": {"area": "Küche", "groups": ["access-point"]},
        "inv.host.kuche-ap.eth0": {"mac": "02:00:00:00:00:aa", "native": "guests", "to": "switch.Gi1/0/9"},
        "inv.host.switch.Gi1/0/9": {},
        "inv.address.net-203-0-113-0.:5": {"port": "kuche-ap.eth0"},
    }


def test_a_handwritten_dnsmasq_file():
    text = f"""bogus-priv
        cname=files,nas
        dhcp-host = set:known, NAS, 02:00:00:00:00:AA, 192.0.2.20, 12h  # cellar
        02:00:00:00:00:ab,192.0.2.21
        dhcp-host={MAC},192.0.2.22,other
        dhcp-host=02:00:00:*:*:*,ignore"""
    after, skipped = imported("dnsmasq", {"f": text}, house())
    assert after.hosts.keys() - house().hosts.keys() == {"nas", "host-192-0-2-21"}
    assert after.hosts["nas"].aliases == ["files"]
    assert [note.partition(":")[0] for note in skipped] == ["f, line 5", "f, line 6"]


@pytest.mark.parametrize("name", ["ignore", "3d"])
def test_a_host_name_never_becomes_a_dnsmasq_keyword(name):
    more = {f"inv.host.{name}.e": {"mac": "02:00:00:00:00:09"}, "inv.address.things.:9": {"port": f"{name}.e"}}
    assert "02:00:00:00:00:09,198.51.100.9" in dnsmasq.dhcp_hosts(house(more))


@pytest.mark.parametrize(
    ("local", "remote", "found"), [("eth0", "p3", []), ("eth0", "p4", ["error"]), ("eth1", "p3", ["warning"])]
)
def test_lldp_is_compared_through_a_patch_panel(local, remote, found):
    heard = {"name": local, "chassis": [{"name": [{"value": "Switch.lan"}]}], "port": [{"id": [{"value": remote}]}]}
    neighbours = lldp.read(json.dumps({"lldp": [{"interface": [heard]}]}))
    assert [one.severity for one in lldp.compare(house(), "printer", neighbours)] == found


@pytest.mark.parametrize(
    "text",
    [
        f"200 {MAC} 192.0.2.7 tv *\n50 02:00:00:00:00:08 192.0.2.8 * *\nduid 00:01\n200 7 2001:db8::7 tv 00:01\n200 02",
        f"address,hwaddr\n192.0.2.7,{MAC},,99,200,1,0,0,tv.lan.,0,\n"
        "192.0.2.8,02:00:00:00:00:08,,99,200,1,0,0,,0,\n192.0.2.8,02:00:00:00:00:08,,0,101,1,0,0,,0,",
    ],
    ids=["dnsmasq", "kea"],
)
def test_only_current_leases_count(text):
    assert read_leases(text, now=100) == {MAC: {"address": "192.0.2.7", "name": "tv"}}


@pytest.mark.anyio
@pytest.mark.parametrize("older", [".1", ".2", ".completed"])
async def test_leases_that_keas_clean_up_has_moved_still_count(tmp_path, older):
    other = "192.0.2.8,02:00:00:00:00:08,"
    (tmp_path / f"leases{older}").write_text(f"address,\n192.0.2.7,{MAC},,99,200,1,0,0,,0,\n{other},99,200,1,0,0,,0,\n")
    assert len(read_leases(await _read_leases(tmp_path / "leases"), now=100)) == 2
    (tmp_path / "leases").write_text(f"address,\n{other},0,101,1,0,0,,0,\n")
    assert list(read_leases(await _read_leases(tmp_path / "leases"), now=100)) == [MAC]


@pytest.mark.parametrize(("dns", "named"), [([], "192.0.2.1"), (["192.0.2.2", "192.0.2.3"], "192.0.2.2, 192.0.2.3")])
def test_kea_names_the_dns_servers_or_the_gateway(dns, named):
    inventory = Inventory({P("inv.net.lan"): {"prefixes": ["192.0.2.0/24"], "dhcp": [9, 19], "gateway": 1, "dns": dns}})
    (subnet,) = json.loads(dhcp.write_kea(inventory))["Dhcp4"]["subnet4"]
    assert {"name": "domain-name-servers", "data": named} in subnet["option-data"]
    assert (
        imported("dnsmasq", {"f": dnsmasq.write(inventory)}, Inventory({}))[0].entries[P("inv.net.lan")].get("dns", [])
        == dns
    )


def test_a_record_or_file_that_would_break_the_inventory_is_skipped_alone():
    files = {"ports": "Name,Device,Rear Port\nA,panel,A\nB,panel,B2", "notes": "hello"}
    draft = Draft(Inventory({}))
    merge = merge_into(draft, lambda into: netbox.read(into, files))
    assert [note.partition(":")[0] for note in merge.skipped] == ["notes", "ports, line 2"]
    assert sorted(port.name for port in draft.finish()[0].ports) == ["B", "B2"]


def test_two_agents_do_not_fight_over_a_device():
    a, b, days = Sightings("a"), Sightings("b"), [datetime(2026, 1, day, tzinfo=UTC) for day in (1, 2, 3)]
    old, new = {MAC: {"address": "192.0.2.7"}}, {MAC: {"address": "192.0.2.8"}}
    tree = b.writes(new, a.writes(old, {}, days[0]), days[1])
    assert tree[MAC]["by"] == "b"
    assert a.writes(old, tree, days[2]) == a.writes({}, tree, days[2]) == b.writes(new, tree, days[2]) == {}
    assert b.writes({}, tree, days[2]) == {MAC: ABSENT}


def test_an_import_stops_at_the_line_that_exceeds_the_limit(monkeypatch):
    monkeypatch.setattr("kvagents.inv.formats.merge.MAX_NEW_ENTRIES", 3)
    with pytest.raises(fields.InventoryError, match="line 2: one import adds at most 3"):
        imported("hosts", {"f": "192.0.2.2 a\n192.0.2.3 b\n192.0.2.4 c"}, house())


def test_names_in_other_scripts_keep_their_letters():
    assert fields.slug("厨房 AP").encode().decode("idna") == "厨房-ap"


def test_a_net_may_have_more_numbers_than_a_machine_word_holds(monkeypatch):
    monkeypatch.setattr(fields, "MAX_NUMBER", 2**64)  # overflows here as the real limit does on a 32-bit host
    assert house().free("lan")[0] == range(2, 7)


def test_each_prefix_of_a_net_has_its_own_router_in_dnsmasq():
    net = {"prefixes": ["192.0.2.0/24", "203.0.113.0/24"], "dhcp": [100, 199], "gateway": 1}
    inventory = Inventory({P("inv.net.lan"): net})
    text = dnsmasq.write(inventory)
    assert text.splitlines() == [
        "dhcp-range=set:lan,192.0.2.100,192.0.2.199,255.255.255.0",
        "dhcp-option=tag:lan,option:router,192.0.2.1",
        "dhcp-range=set:lan_203.0.113.0,203.0.113.100,203.0.113.199,255.255.255.0",
        "dhcp-option=tag:lan_203.0.113.0,option:router,203.0.113.1",
    ]
    rebuilt, skipped = imported("dnsmasq", {"f": text}, Inventory({}))
    assert (rebuilt.nets, skipped) == (inventory.nets, [])
