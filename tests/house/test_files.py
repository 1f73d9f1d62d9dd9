"""The files of a house: parsing, compiling, checking, rights and rewriting, all without a node."""

from __future__ import annotations

import json
from pathlib import Path as FilePath

import jsonschema
import pytest

from kvagents.framework.running.rights import MAX_BYTES, grants_of, orphaned
from kvhouse.commands.backup import _restore
from kvhouse.editing.renaming import Rename, with_keys
from kvhouse.files.compiling import compile_house
from kvhouse.files.documents import parse
from kvhouse.files.errors import Invalid
from kvhouse.files.folder import merge
from kvhouse.files.schema import house_schema
from kvhouse.planning.applying import entry_writes, load, make_plan
from kvhouse.planning.changes import compare
from kvhouse.planning.checks import check
from kvhouse.planning.tree import Tree
from kvhouse.upkeep import archive
from kvnode.cli.errors import CliError
from kvnode.client import Del, Reading
from kvnode.core.path import Path
from kvnode.core.ticks import Dot
from kvnode.model.applied import differs, hashes_in, record_of
from kvnode.security.rights import Rights, rules_in

FIXTURE = FilePath(__file__).parents[1] / "fixtures/house-1"
TEXT = (FIXTURE / "house.yaml").read_text(encoding="utf-8")
P = Path.parse


def wanted_grants(house):
    return grants_of(house.survey, house.house.agents, house.survey.uses)


def checked(text: str):
    return check(compile_house(merge({"house.yaml": text})))


@pytest.mark.parametrize(
    "data",
    [TEXT.encode(), TEXT.encode("utf-8-sig"), TEXT.replace("\n", "\r\n").encode(), TEXT.encode("utf-16")],
    ids=["plain", "mark", "crlf", "utf-16"],
)
def test_format_1_compiles_as_it_did_however_it_is_saved(data: bytes, tmp_path: FilePath) -> None:
    (tmp_path / "house.yaml").write_bytes(data)
    entries = {str(path): value for path, value in load(tmp_path).entries.items()}
    assert entries == json.loads((FIXTURE / "entries.json").read_text(encoding="utf-8"))


def test_the_files_of_a_host_are_not_looked_for_in_the_working_folder() -> None:
    house = "hosts: {attic: {job: {programs: my-programs}}}\nagents: {job.house.greet: {program: greet}}"
    assert checked(house).warnings == []


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("  home.away", "\thome.away", "line 17: the line is indented with a tab"),
        ("rules:", "rule:", "line 18: rule: unknown section; did you mean rules?"),
        ("home.away", "home.pump", "line 17: home.pump: it is in line 14 already"),
        ("kind: light", "kind: lihgt", "line 12: home.hall.lamp: kind: "),
        ("name: Décke", "nmae: x", "line 12: home.hall.lamp: nmae: unknown key; did you mean name?"),
        ("{address:", "{adress:", "line 12: home.hall.lamp: knx: adress: unknown key; did you mean address?"),
        ("kind: power", "kind: power, unit: °C", "line 16: home.heater.power: unit: °C is not a unit of power"),
        (
            "while: motion",
            "while: motoin",
            "line 21: hall: while: nothing provides home.hall.motoin; did you mean home",
        ),
        ("do: {lamp", "do: {lmap", "line 22: hall: do: nothing provides home.hall.lmap; did you mean home.hall.lamp?"),
        ("while: motion", "while: heater.power > 1", "written in full, such as home.heater.power"),
        ("Berlin", "Berln", "line 2: zone: expected a time zone, such as Europe/Berlin; did you mean Europe/Berlin?"),
        ("{listen:", "{lisen:", "line 5: attic: web: lisen: unknown option; did you mean listen?"),
        ("web: {", "web: {keyfile: key.pem, ", "line 5: attic: web: --keyfile needs --certfile"),
        ("    web:", "    broker: {will_grace: soon}\n    web:", "line 5: attic: broker: will_grace: 'soon' is not"),
        ("    web:", "    broker: {listen: 'localhost:27590'}\n    web:", "listen: the node listens on port 27590 too"),
        ("    web:", "    node: {peer: 'a:b:c'}\n    web:", "line 5: attic: node: --peer"),
        ("    web:", "    node: {data: here}\n    web:", "line 5: attic: node: data: kv up sets this option itself"),
        ("    web:", "    rules: {log-level: loud}\n    web:", "line 5: attic: rules: log-level: expected one of"),
        ("hosts:\n", "hosts:\n  cellar:\n", "to one of the hosts"),
        ("entries:", "entries:\n  agent.knx.house.x: {address: 1/0/2, dest: home.pump, kind: switch}", "home.pump too"),
    ],
)
def test_a_mistake_names_its_file_line_and_key(old: str, new: str, message: str) -> None:
    with pytest.raises(Invalid) as caught:
        checked(TEXT.replace(old, new, 1))
    assert caught.value.lines[0].startswith("house.yaml: line ")
    assert message in caught.value.lines[0]


def test_rules_must_not_mix_units_or_loop_across_agents() -> None:
    values = "values:\n  h.a: {kind: power}\n  h.b: {kind: power, unit: kW}\n  h.c:\n  h.d:\n"
    with pytest.raises(Invalid, match="a is in W, but b is in kW"):
        checked(values + "rules:\n  r: {in: h, while: a > b, do: {c: true}}")
    one = "  agent.rules.one.r: {in: h, when: c, do: {d: {expr: not value}}}\n"
    with pytest.raises(Invalid, match="loop"):
        checked(values + "entries:\n" + one + "  agent.rules.two.r: {in: h, when: d, do: {c: {expr: value}}}")


def test_the_schema_accepts_the_house_and_rejects_a_misspelt_attribute() -> None:
    validator = jsonschema.Draft202012Validator(house_schema())
    validator.validate(parse("", TEXT)[0])
    assert not validator.is_valid(parse("", TEXT.replace("{address:", "{adress:"))[0])


def test_signs() -> None:
    applied = {P(name): 1 for name in ("same", "changed", "removed", "edited", "deleted")}
    hashes = hashes_in(record_of(applied))
    files = {P("same"): 1, P("changed"): 2, P("edited"): 1, P("deleted"): 1, P("new"): 1}
    tree = {P("same"): [1], P("changed"): [1], P("removed"): [1], P("edited"): [3], P("other"): [1]}
    signs = {str(path): sign for sign, path in compare(files, tree, [hashes])}
    assert signs == {"changed": "~", "removed": "-", "edited": "!", "deleted": "!", "new": "+", "other": "?"}
    assert differs(hashes, P("edited"), 3)


def test_a_record_of_format_1_still_matches_its_entries() -> None:
    entries = json.loads((FIXTURE / "entries.json").read_text(encoding="utf-8"))
    hashes = hashes_in(json.loads((FIXTURE / "record.json").read_text(encoding="utf-8")))
    assert set(hashes) == set(map(P, entries))
    assert [path for path, value in entries.items() if differs(hashes, P(path), value)] == []


def writes(rules: list, path: str) -> bool:
    return Rights(rules_in({"rules": rules})).may(P(path), "write")


def test_an_agent_may_write_what_its_role_and_its_entries_allow() -> None:
    rights = wanted_grants(checked(TEXT))
    assert writes(rights["rules-house"], "home.hall.lamp.set")
    assert writes(rights["rules-house"], "garden.pump.set")
    assert writes(rights["knx-house"], "home.hall.lamp")
    assert not writes(rights["knx-house"], "home.pump")
    assert not writes(rights["series-house"], "home.pump")
    for rules in rights.values():
        for path in ("agent.job.house.x", "@.holds.home.pump.set.x", "@.types.x", "@.house", "web.board.home"):
            assert not writes(rules, path)


def test_the_hold_of_a_removed_safety_rule_is_found() -> None:
    safe = TEXT.replace("    else: {lamp: false}\n", "    level: safety\n")
    held, wanted = (wanted_grants(checked(text)) for text in (safe, TEXT))
    holds = [P("@.holds.home.hall.lamp.set.hall"), P("@.holds.home.pump.set.other")]
    assert orphaned(holds, held, wanted) == holds[:1]
    assert orphaned(holds, held, held) == []


@pytest.mark.parametrize(("writer", "must_be_unchanged"), [("owner", True), ("mqtt-house", False)])
def test_an_agent_that_rewrites_its_entry_does_not_stop_the_removal(writer: str, must_be_unchanged: bool) -> None:
    path, entry = P("agent.mqtt.house.lamp"), {"topic": "lamp", "dest": "home.lamp"}
    row = Reading(path, entry, Dot("attic", 1), 0, writer, writer, None)
    tree = Tree({path: row}, None, [hashes_in(record_of({path: entry}))], None, False)
    plan = make_plan(compile_house(merge({"house.yaml": "agents: {mqtt: {}}"})), tree)
    assert Del(path, row if must_be_unchanged else None) in entry_writes(plan)


def test_the_rights_for_many_values_fit_a_statement() -> None:
    lamps = [f"  home.lamps.n{n}: {{kind: light, set: true, knx: {{address: 1/1/{n}}}}}\n" for n in range(250)]
    rules = wanted_grants(checked("agents:\n  knx: {host: knx.lan}\nvalues:\n" + "".join(lamps)))["knx-house"]
    assert len(json.dumps(rules)) <= MAX_BYTES
    assert writes(rules, "home.lamps.n249")
    assert not writes(rules, "home.door")


def test_a_rename_changes_paths_and_nothing_else() -> None:
    assert Rename(P("home.hall"), P("home.porch")).file(TEXT) == TEXT.replace("home.hall", "home.porch")
    text = "values:\n  home.a: {name: home, knx: {host: home.lan}}\n  homes.b:\n"
    assert Rename(P("home"), P("flat")).file(text) == text.replace("home.a", "flat.a")
    assert parse("", with_keys(text, {(3, "homes.b"): {"id": "x.y"}}))[0]["values"]["homes.b"] == {"id": "x.y"}


def test_a_restore_lets_system_services_reach_their_folders(tmp_path: FilePath, monkeypatch) -> None:
    for name in ("STATE", "AGENT_STATE"):
        monkeypatch.setattr(f"kvnode.service.install.{name}", str(tmp_path / name))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setattr("os.geteuid", lambda: 0)
    agents = _restore(FIXTURE / "backup.tar.gz", user=False, data=None, compose=None)[0].places.agents
    assert [folder.stat().st_mode & 0o777 for folder in (agents, agents / "http-house")] == [0o755, 0o700]


def test_a_backup_of_format_1_is_restored_and_a_cut_one_refused(tmp_path: FilePath) -> None:
    folders = {name: tmp_path / name for name in ("node", "agents", "config")}
    source = FIXTURE / "backup.tar.gz"
    (tmp_path / "cut").write_bytes(source.read_bytes()[:-200])
    with pytest.raises(CliError, match="is damaged"):
        archive.restore_backup(tmp_path / "cut", folders, tmp_path / "first")
    assert not folders["agents"].exists()
    assert archive.read_header(source) == ("attic", False, [], [])
    archive.restore_backup(source, folders, tmp_path / "second")
    assert (folders["node"] / "kv.sqlite").exists()
    assert (folders["agents"] / "http-house/note").read_text() == "kept\n"
