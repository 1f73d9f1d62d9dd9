"""Entries that agents have stored keep their meaning. See tests/fixtures/house-entries/README.md."""

from __future__ import annotations

import json
import tarfile
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path as FilePath
from types import SimpleNamespace
from typing import Any

import pytest

from kvagents.cal.partings import from_status
from kvagents.energy.ems.accounts import Accounts
from kvagents.energy.ems.tables import TABLES
from kvagents.energy.heat.agent import Heat
from kvagents.energy.simulated.scenario import home_site
from kvagents.framework import Failed, Machine
from kvagents.framework.claims.claim import Claim, FolderId, LockId
from kvagents.framework.planning.config import Config
from kvagents.framework.running.start_options import apply_options
from kvagents.framework.running.survey import survey
from kvagents.framework.toolbox.left_outputs import LeftOutput
from kvagents.hass.adopted import config as hass
from kvagents.knx.ets_memory import pattern_in_tree
from kvagents.knx.written_setpoints import WrittenSetpoints
from kvagents.modbus.descriptions import describe, read_yaml
from kvagents.mqtt.agent import Mqtt
from kvagents.mqtt.config import AdoptionRequest, requests_in
from kvagents.mqtt.shared_topics import SharedTopics
from kvagents.mqtt.tree.authors import SETTLED, is_will, qos_of, stands_until
from kvagents.mqtt.tree.large import LargeMessages, is_head
from kvagents.mqtt.tree.records import entry_of, event_message
from kvagents.notify.access import Access
from kvagents.notify.agent import Notify
from kvagents.notify.config import Webhook
from kvagents.notify.outbox import Outbox
from kvagents.rules.engine.endings import ends_of
from kvagents.rules.model.recent import Record as PastRecord
from kvagents.rules.model.state import Debt, Life, PendingSteps, Stage, State, Want
from kvagents.rules.parsing.recent import Recent
from kvagents.web.remembered import Remembered
from kvhouse.upkeep import archive
from kvnode.cli.trust.agent_keys import waiting_keys
from kvnode.client import ABSENT, Reading, connect
from kvnode.client.rows import decision_row
from kvnode.core.path import Path
from kvnode.core.ticks import Dot
from kvnode.data.lateness import delay_of, expiry_of, may_act
from kvnode.data.text.value_text import parse_json
from kvnode.model.about import About
from kvnode.model.applied import hashes_in
from kvnode.model.causes import Attribution, Reason, explain
from kvnode.model.device_model import find_devices
from kvnode.model.effects import AFTER_ANSWERS, OPENINGS, Effect, effects_in
from kvnode.model.health import HostHealth
from kvnode.model.holds import ENDED, MID_RUN, RESTORES, Decision, Intent, Mark, SafetyHold, is_guard, named_rest
from kvnode.model.hosts import Standing
from kvnode.model.lead import CHOSEN, PREFERRED
from kvnode.model.locale import Locale
from kvnode.model.login_policy import LoginPolicy
from kvnode.model.outcomes import Last
from kvnode.model.point import Point
from kvnode.model.points import Points
from kvnode.model.quality import AgentStatus
from kvnode.model.sources import PartOf, Quality, Source
from kvnode.security.last_use import place_of
from kvnode.security.rights import rights_of
from kvnode.testing.processes import NodeProcess
from tests.agents.rules.house import House
from tests.harness.served import served_client
from tests.support.adopted import points_of
from tests.support.live_agent import secured_node

P = Path.parse
FOLDER = FilePath(__file__).parents[1] / "fixtures" / "house-entries"
ROWS = [json.loads(line) for line in (FOLDER / "dump.jsonl").read_text(encoding="utf-8").splitlines()]
VALUES = {P(row["path"]): parse_json(json.dumps(row["versions"][0]["value"])) for row in ROWS}
AUTHORS = {row["path"]: row["versions"][0]["author"] for row in ROWS}


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


def at(clock: str) -> datetime:
    return datetime.fromisoformat(f"2026-03-01T{clock}Z")


def below(top: Path) -> dict[Path, Any]:
    return {path: value for path, value in VALUES.items() if path.is_below(top)}


def bindings(read_plan: Any, root: str) -> dict[str, Any]:
    """What an agent plans for the entries at and below `root`, by the rest of their paths."""
    plan = read_plan(Config(P(root), below(P(root))))
    assert not plan.problems
    return {str(path).removeprefix(root).lstrip("."): spec for path, spec in plan.bindings.items()}


def values_in(name: str) -> dict[Path, Any]:
    rows = map(json.loads, (FOLDER / name).read_text(encoding="utf-8").splitlines())
    return {P(row["path"]): parse_json(json.dumps(row["value"])) for row in rows}


def authors_in(name: str) -> dict[str, str]:
    rows = map(json.loads, (FOLDER / name).read_text(encoding="utf-8").splitlines())
    return {row["path"]: row["author"] for row in rows}


def points() -> Points:
    found = Points()
    for path, value in VALUES.items():
        found.take(path, value)
    return found


def table(name: str) -> list[dict[str, Any]]:
    top = P("home.energy") / TABLES[name].below
    return list(TABLES[name].rows({path[len(top) :]: value for path, value in below(top).items()}, UTC))


def test_a_claim_with_its_lock() -> None:
    (value,) = values_in("claim-lock.jsonl").values()
    claim = Claim.from_value(value)
    assert claim.lock == LockId("b007", 90210, (FolderId(45826, 1311), FolderId(58, 2)))
    assert claim.value() == value


def test_the_declaration_of_a_point():
    point = points().point(P("home.valve.limit"))
    assert (point.command, point.min, point.max) == (P("home.valve.limit.set"), 5, 30)
    assert (point.source.accepts, point.source.category) == ("level", "setting")
    assert point.source.device == PartOf(P("home.valve"), name="valve", maker="Maker", model="M1")


def test_a_withdrawn_point_and_a_device_that_is_down():
    written = SimpleNamespace(time=at("12:00:01"), author="pump/t", until=None, expired=False)
    withdrawn, down = (points().judge(P(path), written, at("12:00:10")) for path in ("home.old", "home.pump"))
    assert str(withdrawn) == "missing: the agent pump/t no longer provides it"
    assert (down.quality, down.reason, down.since) == (Quality.LOST, "the pump is gone", at("12:00:07.55"))


def test_the_record_of_an_output():
    last = points().last(P("home.blind"))
    assert (last.dot, last.result.outcome) == ("fake~0:24", "done")
    decision = Decision.from_record(VALUES[P("@.commands.pump.house.home.blind.set")])
    hand = Decision(manual_change_id="d08b1e4d", by="kv", since=at("12:00:04"), hold=7200, until=at("14:00:04"))
    assert decision == replace(hand, safety="rules/house.storm", goal=55, sent=0, found=0)


def test_a_safety_hold():
    ((path, value),) = below(P("@.holds")).items()
    assert SafetyHold.from_entry(path, value) == SafetyHold(P("home.blind.set"), "rules/house.storm", 0, rank=0)


def test_the_marks_of_authors():
    assert [Mark.of(AUTHORS[f"authors.{name}"]) for name in ("hold", "release", "wish")] == [
        Mark(Intent.HOLD, hold_s=7200),
        Mark(Intent.RELEASE),
        Mark(Intent.WISH, after=("cc42c99d",)),
    ]


@pytest.mark.integration
@pytest.mark.anyio
async def test_a_node_loads_the_dump_and_lists_its_holds(tmp_path):
    with NodeProcess("n", tmp_path) as node:
        node.kv("load", str(FOLDER / "dump.jsonl"))
        async with connect(node.address) as kv:
            for path, value in (below(P("@.commands")) | below(P("@.holds"))).items():  # a load commands nothing
                await kv.set(path, value, expect=ABSENT)
            assert {path: (await kv.get(path)).value for path in VALUES} == VALUES
            await kv.set("home.heating.mode", "off")
            holds = {(str(hold.path), hold.level, hold.value) for hold in await kv.holds()}
    assert holds == {("home.blind", "safety", 0), ("home.blind", "hand", 55), ("home.heating.mode", "manual", "off")}


def test_the_states_of_rules():
    state = {path[-1]: State.from_value(value) for path, value in below(P("@.rules.house")).items()}
    assert state["alarm"].progress == PendingSteps("do", (600,), at("12:30:32"))
    assert [name for name in state if state[name].lapsed] == ["bath"]
    assert [name for name in state if state[name].active] == ["alarm", "storm"]
    assert state["shade"].wants == {P("home.blind"): Want(10, at("12:00:19"), is_wish=True, after=("cc42c99d",))}
    assert state["storm"].wants == {P("home.blind"): Want(0, at("12:00:06"), is_wish=True, is_hold=True)}
    assert (state["pond"].schedule, state["pond"].handled_until) == (["every 20 min UTC"], at("12:20:00"))


def test_a_repeating_rule_and_a_device_class():
    values = values_in("rules-and-classes.jsonl")
    state = State.from_value(values[P("@.rules.house.remind")])
    assert (state.unknown_since, state.restore_values) == (at("12:05"), {P("home.lamp"): False})
    assert state.repeat == PendingSteps("do", (600,), at("12:10"))
    assert Source.from_value(values[P("@.sources.home.garage")]).device_class == "garage"


def test_devices_and_their_corrections():
    points = points_of(values_in("devices.jsonl"))
    devices = find_devices(points)
    assert devices[P("home.all")].members == (P("home.lamp"),)
    assert [(part.name, part.role) for part in devices[P("home.tap")].parts] == [
        ("switch", "control"),
        ("auto", "setting"),
    ]
    assert (devices[P("home.tap")].type.name, devices[P("home.tap")].is_entrance) == ("valve", True)
    goal = points.point(P("home.goal"))
    assert (goal.min, goal.max, goal.step) == (15, 25, 0.5)


def test_rules_with_compute_match_and_every():
    rules = {name: VALUES[P(f"agent.rules.house.{name}")] for name in ("sum", "key", "pond")}
    home = House(rules, now="07:05", pv=1000, load=300)
    for key in (1, 2):
        home.send(P("home.remote"), {"args": {"key": key}})
    home.until("07:45")
    assert home.value(P("home.surplus")) == 700
    events = [line for line in home.log() if "!" in line]
    assert events == ["07:05:00 home.hit ! 1", "07:20:00 home.feed ! 1", "07:40:00 home.feed ! 1"]


@pytest.mark.parametrize(("name", "period"), [("days", "2026-04-14"), ("months", "2026-04")])
def test_the_energy_accounts(name: str, period: str):
    rows = {row.pop("account"): row for row in table(name)}
    assert rows.keys() == {"car.car", "charge", "discharge", "export", "house", "import"}
    amounts = {"kwh": 0.241, "solar_percent": 3, "cost": 0.05, "currency": "EUR", "unpriced_kwh": None}
    assert rows["car.car"] == {"period": period, **amounts}


def test_charging_sessions_and_dimming():
    (session,), (ended, ongoing) = table("sessions"), table("dimming")
    assert session.items() >= {"start": "2026-04-14 18:00:00+00:00", "end": "", "car": "car", "kwh": 0.241}.items()
    assert (ended["end"], ended["limit_w"], ended["peak_w"]) == ("2026-04-14 18:03:15+00:00", 4200, 7790)
    assert (ongoing["start"], ongoing["end"]) == ("2026-04-14 18:03:45+00:00", "")


def test_the_accounts_continue_what_was_ongoing():
    stored = VALUES[P("home.energy.ongoing")]
    accounts = Accounts(home_site(), stored)
    assert (accounts.charged("car"), accounts.ongoing()) == (0.24, stored)


def test_a_broken_heating_runs_on_its_stored_configuration():
    root = P("agent.heat.home")
    good = {P(path): value for path, value in VALUES[P("@.heat.home")].items()}
    plan = Heat().plan(Config(root, good | {root: {"dest": 7}}, below(P("@.heat"))))
    (plant,) = plan.bindings.values()
    assert plant.dest == P("home.heating")
    assert {part.name for part in plant.parts} == {"buffer", "pump", "rooms", "water"}


def test_a_retained_message_in_parts():
    messages, head = LargeMessages(), VALUES[P("mqtt.gateway.devices")]
    parts = below(P("@.mqtt.parts"))
    for path, value in parts.items():
        messages.take_part(Reading(path, value, Dot("a~0", 1), 0, "", None, None), 0)
    assert is_head(head)
    assert messages.payload(head) == b"0123456789abcdef" * 70_000


def test_the_shared_topics_of_a_bridge():
    shared, record = SharedTopics(), VALUES[P("@.mqtt.bridges.down") / ("shared topics",)]
    shared.load(record, record["bridge"])
    assert sorted(shared.topics()) == ["down/here", "down/there"]
    assert shared.has("down/here", b"y")
    assert shared.has("down/there", b"x")


def test_an_adopted_mqtt_entity():
    spec = bindings(Mqtt().plan, "agent.mqtt.house")["valve.limit"]
    assert (spec.input.dest, spec.output.src) == (P("home.valve.limit"), P("home.valve.limit.set"))
    assert [reader.filter for reader in spec.part.readers] == ["things/valve"]
    declared = spec.input.details
    assert (declared.min, declared.max, declared.category, declared.device.maker) == (5, 30, "setting", "Maker")


def test_a_discovered_device_can_be_adopted():
    offer = VALUES[P("@.mqtt.discovered.house.porch")]["adopt"]
    config = Config(P("agent.mqtt.house"), {P(offer["path"]): offer["value"]})
    assert not Mqtt().plan(config).problems
    assert requests_in(config) == [AdoptionRequest(P(offer["path"]), "porch", (), P("home.porch"))]


def test_adopted_entities_of_home_assistant():
    found = bindings(hass.read_plan, "agent.hass.house.adopted")
    power, switch = found["sensor.p"], found["switch.s"]
    assert (power.entity, power.input.dest, power.output) == ("sensor.p", P("home.kitchen.plug.power"), None)
    assert (switch.entity, switch.id, switch.output.src) == ("switch.s", "Kitchen plug", P("home.kitchen.plug.set"))
    assert power.input.details.device == PartOf(P("home.kitchen.plug"), name="Kitchen plug", maker="Acme")


def test_the_ledger_of_a_notification_channel():
    channel = bindings(Notify().plan, "agent.notify.house")["phone"]
    ledger = Outbox(channel, VALUES[P("@.notify.house.phone")]).ledger
    assert [(message.text, message.to) for message in ledger.deferred] == [("Smoke", ("b@home.invalid",))]
    assert (ledger.heard, ledger.since, ledger.alive) == ({"fake/0": 1}, at("12:00:00.05"), "2026-03-01")


def test_a_modbus_description():
    found = describe(read_yaml((FOLDER / "modbus-device.yaml").read_text(encoding="utf-8"), "box"), "box")
    assert (found.line["connect_delay"], found.pace["write_function"]) == (2, 16)
    assert found.chores == ({"register": 258, "value": 4, "always": True}, {"register": 300, "value": 1, "every": 5})
    power, energy, limit = (found.points[P(name)] for name in ("power", "energy", "limit"))
    assert (power["sunspec"], power["optional"]) == (["103:W", "101:W"], True)
    assert energy["expect"] == {"register": 11, "values": [340, 341]}
    assert ([write["register"] for write in limit["writes"]], found.unreadable) == ([50, 51], {P("limit")})


@pytest.mark.parametrize(("file", "is_offline"), [("hosts.jsonl", False), ("host-offline.jsonl", True)])
def test_a_host_without_a_cable(file: str, is_offline: bool) -> None:
    assert Standing.from_value(values_in(file)[P("@.hosts.cellar")]).offline is is_offline


def test_a_host_with_a_new_card() -> None:
    assert Standing.from_value(values_in("host-emptied.jsonl")[P("@.hosts.cellar")]).emptied == at("12:00")


def test_a_preferred_host_whose_broker_keeps_failing() -> None:
    values = values_in("lead.jsonl")
    assert (values[PREFERRED / ("cellar",)], values[CHOSEN]) == (True, "attic")
    assert HostHealth.from_value(values[P("@.house.health.cellar")]).programs["broker"].keeps_failing


def test_the_verdicts_of_a_host_and_a_manual_change_that_has_ended() -> None:
    values = values_in("host-meetings.jsonl")
    standing = Standing.from_value(values[P("@.hosts.cellar")])
    assert (standing.current["attic"].clock_ahead_s, standing.catching_up) == (1.5, ("garage",))
    decision = Decision.from_record(values[P("@.commands.knx.house.home.lamp.set")])
    assert (decision.manual_change_id, decision.since, standing.started) == (None, at("12:00"), at("12:00"))


@pytest.mark.anyio
async def test_the_entries_of_several_hosts() -> None:
    values = values_in("hosts.jsonl")
    standing = Standing.from_value(values[P("@.hosts.cellar")])
    assert (standing.active_host("knx/house"), standing.taken_over) == ("cellar", {"knx/house": at("12:00")})
    decision = Decision.from_record(values[P("@.commands.mqtt.house.home.lamp.set")])
    assert (decision.via, decision.outdated) == (P("home.lamp.brightness.set"), "attic:7")
    assert list(hashes_in(values[P("@.house")])) == [P("agent.rules.house.hall")]

    async def get(path: Path) -> SimpleNamespace:
        return SimpleNamespace(value=values[path])

    logins = Remembered(clock=SimpleNamespace(trusted=at("13:00").timestamp), kv=SimpleNamespace(get=get))
    await logins.refresh("cookie")
    assert logins.find("cookie") == ("eva", "made-up password")


def test_the_bids_of_a_rule_and_an_ended_wish() -> None:
    state, wish, record = map(parse_json, (FOLDER / "rule-bids.jsonl").read_text().splitlines())
    assert State.from_value(state["value"]).wants == {
        P("home.goal"): Want(17, at("12:00"), is_scheduled=True, is_done=True, replaced=at("12:05")),
        P("home.garage"): Want(0, at("12:00"), is_wish=True, is_withheld=True, after=()),
        P("home.lamp"): Want(False, at("12:00"), is_restored=True, postponed=at("14:00")),
    }
    assert Mark.of(wish["author"]) == Mark(Intent.WISH, ("cc42c99d", ENDED))
    assert Decision.from_record(record["value"]) == Decision(goal=True, command_age=60)


def test_a_door_that_waits_to_be_moved_by_its_safety_hold() -> None:
    (record,) = values_in("safety-due.jsonl").values()
    decision = Decision(safety="rules/house.storm", goal=100, found=100, safety_due=True)
    assert Decision.from_record(record) == decision
    assert decision.value() == record


def test_a_safety_hold_and_what_follows_it() -> None:
    (path, entry), (_, record) = values_in("safety-then.jsonl").items()
    hold = SafetyHold.from_entry(path, entry)
    assert (hold.holder, hold.then, hold.entry()) == ("rules/house.leak", {P("home.main.set"): False}, entry)
    decision = Decision.from_record(record)
    assert (decision.afterwards, decision.value()) == (False, record)


def test_the_values_that_open_an_entrance() -> None:
    (status,) = values_in("openings.jsonl").values()
    opening = Effect("rules/house.welcome", "home.scenes.welcome", (("home.door.lock", False),), on=True)
    assert effects_in(status[OPENINGS]) == [opening]


def test_what_the_answers_to_a_question_set() -> None:
    (status,) = values_in("after-answers.jsonl").values()
    effect = Effect("rules/house.bell", "home.notify.answer", (("home.door.lock.set", False),), on="Open")
    assert effects_in(status[AFTER_ANSWERS]) == [effect]


def test_the_marks_of_late_writes() -> None:
    authors = authors_in("late-marks.jsonl").values()
    assert [(delay_of(author), may_act(author)) for author in authors] == [(12.3, True), (7.0, False)]


def test_the_header_of_a_backup_without_the_owners_link(tmp_path: FilePath) -> None:
    with tarfile.open(backup := tmp_path / "attic.tar", "w") as tar:
        tar.add(FOLDER / "backup-header.json", archive.HEADER)
    assert archive.read_header(backup) == ("attic", True, [["up", "/etc/house", "--install"]], [])
    assert archive.read_page(backup) == "https://attic:27581/"


def test_a_door_of_a_relay_and_a_contact() -> None:
    found = Points()
    for path, value in values_in("relay-door.jsonl").items():
        found.take(path, value)
    about = found.abouts[P("home.gate")]
    assert (about.contacts, about.travel) == ((P("home.gate.contact"),), 20)
    assert found.sources[P("home.gate.position")].relay == P("home.gate.relay")


@pytest.mark.anyio
@pytest.mark.integration
async def test_allowed_servers_stay_allowed(tmp_path: FilePath) -> None:
    with secured_node(tmp_path, "notify/house", ("write", "@.allowed.#")) as (node, address):
        async with connect(node.address) as admin, connect(address) as agent:
            for path, value in values_in("notify-allowed.jsonl").items():
                await admin.set(path, value)
            link = SimpleNamespace(kv=agent, machine=Machine(tmp_path))
            await Access(Webhook("https://chat.invalid/house"), link).check()
            await Access(Webhook("https://ntfy.invalid:8080/house"), link).check()
            with pytest.raises(Failed, match="not allowed"):
                await Access(Webhook("https://ntfy.invalid/house"), link).check()


def test_a_helper_of_home_assistant_stays_mirrored() -> None:
    plan = hass.read_plan(Config(P("agent.hass.house.adopted"), values_in("hass-helpers.jsonl")))
    (services,) = plan.bindings.values()
    assert services.helpers == {"input_boolean.guests": P("home.input_boolean.guests")}


def test_esphome_entities_of_one_name_keep_their_paths() -> None:
    found = survey(values_in("esphome-domain.jsonl"))
    assert found.problems == []
    kinds = {str(path): source.kind for path, source in found.points.items()}
    assert kinds == {"home.power": "power", "home.lamp": "switch"}


@pytest.mark.anyio
async def test_an_unchanged_option_does_not_undo_an_edit() -> None:
    root = P("agent.onewire.house")
    async with served_client() as (_, kv):
        for path, value in values_in("agent-options.jsonl").items():
            await kv.set(path, value)
        await apply_options(kv, root, {"server": "old"})
        assert (await kv.get(root)).value == {"server": "edited"}


def test_what_a_rule_owes_and_what_an_agent_only_remembers() -> None:
    values = values_in("owed.jsonl")
    state = State.from_value(values[P("@.rules.house.night")])
    assert state.debts == {
        P("home.gate.position"): Debt(0, at("12:00"), at("12:02"), 600, Stage.OPEN, at("12:03"), "it is offline"),
        P("home.pump"): Debt(False, at("11:00"), at("11:00"), 0, Stage.SETTLED),
    }
    assert state.interrupted == PendingSteps("do", (1200,), at("12:20"))
    assert state.shut_doors == {P("home.garage.position")}
    assert (state.undecided_since, state.unseen_s) == ({"while": at("11:58")}, {"while": 90})
    assert state.value() == values[P("@.rules.house.night")]

    status = AgentStatus.from_value(values[P("@.status.agent.mqtt.house")])
    since = {
        entry: status.remembered_since(Source("mqtt/house", P(f"agent.mqtt.house.{entry}")))
        for entry in ("gate.contact", "lux", "lux.other")
    }
    assert since == {"gate.contact": at("11:59"), "lux": at("11:50"), "lux.other": None}
    assert Last.from_record(values[P("@.commands.mqtt.house.home.gate.position.set")]).result.is_unsent


def test_a_computed_value_has_an_origin_but_is_no_point() -> None:
    ((entry, value),) = values_in("computed.jsonl").items()
    found = Points()
    spare = found.take(entry, value)
    assert (found.origin(spare).agent, found.origin(spare).value()) == ("rules/house", value)
    assert not found.is_point(spare)
    assert Source.from_value(value) is None, "the rules of 0.6.0 would refuse to compute it"


def test_the_pattern_of_an_ets_import() -> None:
    assert pattern_in_tree(values_in("knx-setpoints.jsonl"), P("agent.knx.house")) == "Consigne*"


def test_a_clients_entry_keeps_its_first_stamp() -> None:
    (value,) = values_in("will-since.jsonl").values()
    entry = entry_of(SimpleNamespace(value=value, deleted=False, stamp=9))
    assert (entry.since, entry.will.payload) == (7, b"offline")


def test_a_status_says_which_points_are_disabled() -> None:
    points = Points()
    for path, value in values_in("disabled-point.jsonl").items():
        points.take(path, value)
    assert points.is_disabled(P("home.oven"))


def test_the_expiry_of_a_live_message_and_of_a_will() -> None:
    author = authors_in("mqtt-expiry.jsonl")["mqtt.gate.open"]
    assert (expiry_of(author), delay_of(author), qos_of(author, 1), may_act(author)) == (5, 7.0, 2, False)
    value = values_in("mqtt-expiry.jsonl")[P("@.mqtt.wills.gate")]
    assert entry_of(SimpleNamespace(value=value, deleted=False, stamp=9)).will.expiry_s == 3600


def test_the_marks_of_a_restore_and_of_a_step_in_a_sequence() -> None:
    authors = authors_in("author-marks.jsonl")
    assert Mark.of(authors["home.setpoint.set"]) == Mark(Intent.WISH, ("cc42c99d", RESTORES))
    assert Mark.of(authors["home.valve.set"]) == Mark(Intent.WISH, (MID_RUN,))


@pytest.mark.parametrize(
    ("path", "meaning"),
    [
        ("mqtt.hall.online", (True, 117849184301809664, 0, False)),
        ("mqtt.shed.online", (True, 117849184301809664, 1, False)),
        ("mqtt.gate.online", (True, 0, 0, True)),
        ("mqtt.hall.text", (False, 0, 2, False)),
    ],
)
def test_the_marks_of_a_brokers_writes(path: str, meaning: tuple[bool, int, int, bool]) -> None:
    author = authors_in("author-marks.jsonl")[path]
    assert (is_will(author), stands_until(author), qos_of(author, 0), SETTLED in author) == meaning


@pytest.mark.parametrize(("path", "is_retained"), [("mqtt.hall.button", False), ("mqtt.hall.note", True)])
def test_the_marks_of_a_brokers_events(path: str, is_retained: bool) -> None:
    message = event_message("hall", "", authors_in("author-marks.jsonl")[path])
    assert (message.qos, message.retain) == (0, is_retained)


def test_the_report_of_the_last_host_that_can_take_the_address() -> None:
    (value,) = values_in("last-holder.jsonl").values()
    (loss,) = HostHealth.from_value(value).what_stops()
    assert loss.sentence("attic").endswith("20 devices stop, because no other host can take the house's address")


@pytest.mark.parametrize(("command", "who"), [("home.current.set", None), ("home.current.phases.set", "device")])
def test_a_manual_change_is_shown_only_where_no_rule_has_replaced_it(command: str, who: str | None) -> None:
    (record,) = values_in("choice-replaced.jsonl").values()
    point = SimpleNamespace(command=P(command))
    state = SimpleNamespace(point=point, decision=Decision.from_record(record), safety=None)
    assert decision_row(state).get("who") == who


def test_the_causes_of_outputs() -> None:
    dimmed, stopped, leased = map(Decision.from_record, values_in("causes.jsonl").values())
    time = datetime(2027, 3, 1, 12, tzinfo=UTC)
    via = P("home.lamp.brightness.set")
    assert explain(True, dimmed, None, None) == Attribution(Reason.COMMAND, True, time, "web", "eva", via)
    assert explain(False, stopped, None, None) == Attribution(Reason.AGENT_STOPPED, False, time)
    assert explain(7, leased, None, None) == Attribution(Reason.COMMAND, by="pid/house", user="pid-house", program=True)


def test_a_record_without_a_cause_is_explained_as_far_as_it_is_conclusive() -> None:
    (record,) = values_in("safety-due.jsonl").values()
    assert explain(record["found"], Decision.from_record(record), None, None).reason is Reason.UNKNOWN
    record = values_in("safety-then.jsonl")[P("@.commands.mqtt.house.home.main.set")]
    assert explain(False, Decision.from_record(record), None, None).by == "rules/house.leak"


def test_a_grant_on_devices_and_the_last_use_of_a_login() -> None:
    values = values_in("access.jsonl")
    trust = SimpleNamespace(value=lambda kind, name: values.get(Path((kind, name))))
    assert [rule.on_devices for rule in rights_of(trust, "eva").rules] == [False, True]
    assert values[place_of("eva", {"hash": bytes(32)}) / ("2027-01-02",)] is True


def test_the_locale_a_childs_limits_and_the_effects_of_a_scene() -> None:
    values = values_in("household.jsonl")
    assert Locale.from_value(values[P("@.locale")]) == Locale("de", "DE")
    effects = effects_in(values[P("@.status.agent.rules.house")]["effects"])
    assert effects == [Effect("rules/house.leave", "home.scenes.leave", (("home.gate.position", 100),), on=True)]
    trust = SimpleNamespace(value=lambda kind, name: values.get(Path((kind, name))))
    rights = rights_of(trust, "small")
    assert (rights.is_child, rights.opens_entrances) == (True, False)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("file", "kind", "name"), [("newcomer.jsonl", "gpio", "house"), ("newcomer-server.jsonl", "mqtt", "")]
)
async def test_a_key_that_waits_for_an_admin(file: str, kind: str, name: str) -> None:
    ((path, key),) = values_in(file).items()
    trust = SimpleNamespace(value=lambda *_: {})
    async with served_client() as (_, kv):
        await kv.set(path.parent / (kv.node,), key)
        assert await waiting_keys(kv, trust, kind, name) == {kv.node: bytes(range(32))}


def test_holds_that_stay_rest_values_and_the_endings_of_a_rule() -> None:
    values = values_in("owners.jsonl")
    hold, main, valve, heater, thermostat, frost, author = values.values()
    assert SafetyHold.from_entry(next(iter(values)), hold).stays
    assert Decision.from_record(main).stays
    assert Decision.from_record(valve).rest == 5
    assert Decision.from_record(heater).renew_within == 10
    assert WrittenSetpoints.from_origins(thermostat["origins"]) == (8, {17: 21})
    ends = ends_of(State.from_value(frost), Point)
    assert {str(path): setting.end for path, setting in ends.items()} == {"home.heater": False}
    assert State.from_value(frost).endings[P("home.fan")].end is True
    assert named_rest(author, P("home.boiler.on.set")) is False
    assert is_guard(author, P("home.boiler.on.set"))


def test_the_logins_of_a_broker() -> None:
    (value,) = values_in("mqtt-logins.jsonl").values()
    policy = LoginPolicy.from_value(value)
    assert [policy.is_under_acl(user) for user in ("lamp", "", "owner")] == [True, True, False]
    assert not policy.withholds_values("lamp")
    assert policy.value() == value


def test_the_logins_that_may_use_values() -> None:
    values = list(values_in("mqtt-kv-logins.jsonl").values())
    one, none = map(LoginPolicy.from_value, values)
    assert [one.withholds_values(user) for user in ("hass", "lamp", "")] == [False, True, True]
    assert none.withholds_values("hass")
    assert [one.value(), none.value()] == values


def test_the_choices_made_on_the_page() -> None:
    about, locale, status = values_in("page-choices.jsonl").values()
    assert About.from_value(about).hidden
    row = Locale.from_value(locale).row()
    assert (row["tag"], row["fahrenheit"], row["twelve_hours"]) == ("en-US", False, False)
    assert AgentStatus.from_value(status).entry["disabled"]


def test_rules_and_matches_that_let_go_of_their_outputs() -> None:
    *states, error, status, source = values_in("partings.jsonl").values()
    well, window, pool, leak, lawn = map(State.from_value, states)
    assert (well.life, window.life, leak.is_lifted) == (Life.ENDED, Life.RUNS, True)
    assert window.deferred[P("home.heater")].end is True
    assert pool.endings[P("home.pool")].is_timed
    assert lawn.footprint[P("home.lawn")].is_undo
    left = LeftOutput.from_record(error)
    assert (left.output, left.entry, left.value) == (P("home.pump"), P("agent.rules.house.well"), False)
    assert [(match.dest, match.value, match.end) for match in from_status(status["matches"])] == [
        (P("home.sauna"), True, False)
    ]
    assert Source.from_value(source).fail_safe is False


def test_the_record_of_an_output_after_a_stop() -> None:
    old, new = map(Decision.from_record, values_in("stops.jsonl").values())
    assert (old.goal, old.before_stop) == (False, None)
    assert (new.goal, new.before_stop) == (False, True)


def test_the_past_of_a_meter_that_reads_zero() -> None:
    [state] = values_in("meter-zero.jsonl").values()
    recent = Recent("change_over", P("home.solar"), 3600, is_counter=True, is_meter=True)
    record = PastRecord.from_entry(recent, state["past"][recent.key])
    assert (record.value, record.before_zero) == (0, 12_000)
