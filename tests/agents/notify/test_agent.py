"""What is sent and when, in virtual time. The clock starts at 12:00 UTC."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path as FilePath
from typing import Any

import anyio
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvagents.framework.errors import Failed
from kvagents.framework.link import Link
from kvagents.framework.machine import Machine
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.toolbox.origins import parse_allowed
from kvagents.notify import agent
from kvagents.notify.message import MAX_TEXT_BYTES, Deferred, Notification, Rejected
from kvagents.notify.outbox import BURST, MAX_QUEUE, Outbox
from kvagents.notify.troubles import Troubles
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM, Clock, running_on
from kvnode.data.errors import Acknowledgement, ErrorRecord, Severity
from kvnode.model.channels import PRIORITIES
from kvnode.model.sources import Source
from tests.support.virtual_node import T0, VirtualNode, anyio_backend, running, wall
from tests.unit.model.test_wording import record

__all__ = ["anyio_backend"]
pytestmark = pytest.mark.anyio

ENTRY = "agent.notify.house.phone"
PHONE = {"ntfy": "https://push.invalid/house", "zone": "UTC", "after": 60}


class Phone:
    """Stands in for the network."""

    def __init__(self) -> None:
        self.tree = VirtualNode()
        self.got: list[Notification] = []
        self.failure: Failed | None = None
        self.has_cable = True
        self.under_way = 0

    async def deliver(self, target: Any, message: Notification, **_: Any) -> None:
        self.under_way += 1
        try:
            await anyio.sleep(0.1)
            while not self.has_cable:  # noqa: ASYNC110  # as TCP retransmits
                await anyio.sleep(1)
        finally:
            self.under_way -= 1
        if self.failure is not None:
            raise self.failure
        self.got.append(message)

    def agent(self, **attributes: Any) -> Any:
        self.tree.put(ENTRY, PHONE | attributes)
        machine = Machine(FilePath("unused"), options={"allow": parse_allowed("push.invalid")})
        return running(agent.Notify(), self.tree, crash=True, machine=machine)

    def error(self, name: str, *, is_open: bool = True, severity: Severity = Severity.ERROR) -> None:
        times = wall(), wall(), wall(), None if is_open else wall()
        self.tree.put(f"@.errors.{name}", ErrorRecord(name, Path((name,)), "x", "down", severity, 1, *times).value())

    async def after(self, seconds: float) -> list[str]:
        await anyio.sleep(seconds)
        got, self.got = self.got, []
        return [f"{one.title} {one.text.partition(' (')[0]}".strip() for one in got]


@pytest.fixture
async def phone(monkeypatch: pytest.MonkeyPatch) -> Phone:
    made = Phone()
    monkeypatch.setattr(agent, "deliver", made.deliver)
    return made


async def test_a_flapping_error_is_reported_once_even_across_a_restart(phone: Phone):
    async with phone.agent():
        phone.error("pump")
        assert await phone.after(50) == []
        assert await phone.after(30) == ["Error pump: down"]
    async with phone.agent():
        phone.error("pump", is_open=False)
        await anyio.sleep(30)
        phone.error("pump")
        assert await phone.after(100) == []
        phone.error("pump", is_open=False)
        assert await phone.after(100) == ["Resolved pump: down"]
        phone.error("pump")
        assert await phone.after(100) == ["Error pump: down"]


async def test_minor_and_acknowledged_errors_are_left_out(phone: Phone):
    async with phone.agent(resolved=False):
        phone.error("minor", severity=Severity.WARNING)
        phone.error("known")
        phone.error("new")
        phone.tree.put("@.acknowledged.known", Acknowledgement(wall(), "", "", wall()).value())
        assert await phone.after(100) == ["Error new: down"]
        phone.error("new", is_open=False)
        assert await phone.after(100) == []


async def test_a_dead_agent_and_an_unreachable_node_are_reported(phone: Phone):
    async with phone.agent():
        phone.tree.put("@.status.agent.knx.bus", {"state": "running", "seen": wall(), "every": 60})
        assert await phone.after(200) == ["Error knx.bus: the agent has stopped reporting"]
        phone.tree.away = True
        assert await phone.after(300) == ["Error notify.house: cannot reach a node"]
        phone.tree.away = False
        assert await phone.after(200) == ["Resolved notify.house: cannot reach a node"]


async def test_quiet_hours_hold_all_but_urgent_messages(phone: Phone):
    async with phone.agent(quiet="22:00..12:10"):
        await phone.tree.send("home.notify", "Washing done")
        await phone.tree.send("home.notify", {"message": "Water", "priority": "urgent"})
        phone.error("disk", severity=Severity.CRITICAL)
        phone.error("brief")
        assert sorted(await phone.after(300)) == ["Critical disk: down", "Water"]  # they come on separate watches
        phone.error("brief", is_open=False)
        await anyio.sleep(320)
    assert [message.text for message in phone.got] == ["Washing done (01 Mar 12:00 UTC)"]


@pytest.mark.parametrize(
    ("entry", "code", "message", "text"),
    [
        (
            "knx.bus.freezer",
            "timeout",
            "10.0.0.7:3671 does not answer",
            "Freezer has not answered since 7:00 AM. Check its power or battery, and its connection.",
        ),
        (
            "rules.house.thaw",
            "value",
            "home.freezer: too warm since 2027-01-05 23:00 UTC",
            "The rule “Thaw” does not work as it should. Open the rule and check it.\n"
            "Freezer: too warm since Jan 5, 6:00 PM (Mar 1, 7:00 AM)",
        ),
        ("job.house.backup", "exit", "it has failed", "Backup (job): it has failed (Mar 1, 7:00 AM)"),
    ],
)
async def test_an_error_has_the_households_time_and_names(phone: Phone, entry, code, message, text):
    source = Source("knx/bus", Path.parse("agent.knx.bus.freezer"), kind="temperature")
    phone.tree.put("@.sources.home.freezer", source.value())
    phone.tree.put("@.about.home.freezer", {"name": "Freezer"})
    phone.tree.put("@.house", {"zone": "America/New_York"})
    phone.tree.put("@.locale", "en-US")
    async with phone.agent(after=70):
        error = replace(record(entry, code, message), first=wall(), last=wall(), opened=wall())
        phone.tree.put(f"@.errors.{entry}", error.value())
        await anyio.sleep(90)
    assert [sent.text for sent in phone.got] == [text]


async def test_events_outlast_an_outage_and_a_crash_but_not_max_age(phone: Phone):
    phone.failure = Failed("unreachable", "no route")
    async with phone.agent(max_age=150):
        for text in ("old", "recent"):
            await phone.tree.send("home.notify", text)
            await anyio.sleep(100)
    async with phone.agent():
        assert phone.tree.error("notify.house.phone") == "no route"
        phone.failure = None
        assert await phone.after(200) == ["recent"]
        assert (phone.tree.error("notify.house.phone"), phone.tree.at("@.notify.house.phone")["dropped"]) == (None, 1)


async def test_a_rejected_message_does_not_block_the_next(phone: Phone):
    async with phone.agent():
        for text, phone.failure in (("bad", Rejected("rejected", "400")), ("good", None)):
            await phone.tree.send("home.notify", text)
            await anyio.sleep(1)
        assert await phone.after(60) == ["good"]


@pytest.mark.slow
async def test_a_flood_is_limited_and_combined(phone: Phone):
    async with phone.agent():
        for number in range(BURST + MAX_QUEUE + 5):
            await phone.tree.send("home.notify", number)
            await anyio.sleep(1)
        assert len(await phone.after(0)) == BURST
        await phone.tree.send("home.notify", {"message": "Fire", "priority": "urgent"})
        assert await phone.after(1) == ["Fire"]
        assert sum(int(text.split()[0]) for text in await phone.after(300)) == MAX_QUEUE - 1


@pytest.mark.slow
async def test_a_burst_of_errors_is_one_message_and_a_trickle_does_not_hold_back_events(phone: Phone):
    async with phone.agent(after=5):
        for number in range(300):
            phone.error(f"window{number}")
        assert [text.split(" Error")[0] for text in await phone.after(15)] == ["300 errors"]
        for number in range(25):
            phone.error(f"door{number}", severity=Severity.CRITICAL)
            await phone.after(1)
        await phone.tree.send("home.notify", "Bell")
        assert await phone.after(1) == ["Bell"]


async def test_a_deferred_recipient_is_tried_again_after_a_restart_and_delays_nothing(phone: Phone):
    async with phone.agent():
        phone.failure = Deferred("450", ("b@home.invalid",))
        await phone.tree.send("home.notify", "Smoke")
        await anyio.sleep(200)
        phone.failure = None
        await phone.tree.send("home.notify", "Bell")
        assert await phone.after(1) == ["Bell"]
    async with phone.agent():
        await anyio.sleep(10)
    assert [(one.text, one.to) for one in phone.got] == [("Smoke", ("b@home.invalid",))]


@pytest.mark.parametrize("to", [(), ("b@home.invalid",)], ids=["new", "deferred"])
async def test_a_delivery_is_given_up_when_the_cable_is_out(
    phone: Phone, monkeypatch: pytest.MonkeyPatch, to: tuple[str, ...]
):
    listeners: list[Callable[[], None]] = []
    monkeypatch.setattr(Link, "on_hosts", lambda _, tell: listeners.append(tell) or listeners.clear)

    def announce(*, is_offline: bool) -> None:
        monkeypatch.setattr(Link, "is_offline", is_offline)
        for tell in listeners:
            tell()

    async with phone.agent():
        phone.failure = Deferred("450", to) if to else Failed("unreachable", "no route")
        await phone.tree.send("home.notify", "Smoke")
        await anyio.sleep(1)
        phone.failure = None
        phone.has_cable = False
        await anyio.sleep(10)
        assert phone.under_way == 1
        announce(is_offline=True)
        await anyio.sleep(10)
        phone.has_cable = True
        assert await phone.after(60) == []  # it is the turn of the host that has taken over
        announce(is_offline=False)
        await anyio.sleep(60)
    assert [(one.text.partition(" (")[0], one.to) for one in phone.got] == [("Smoke", to)]


async def test_a_sign_of_life_comes_once_a_day(phone: Phone):
    for seconds, count in ((30, 0), (60, 1), (60, 0)):
        async with phone.agent(alive="12:01"):
            assert await phone.after(seconds) == ["Sign of life The house is running. Open errors: 0."] * count
    outbox = Outbox(*plan(PHONE | {"alive": "12:01"}).bindings.values(), phone.tree.at("@.notify.house.phone"))
    outbox.greet({}, T0 + timedelta(days=1, minutes=1))
    assert len(outbox.ledger.queue) == 1


@pytest.mark.slow
@pytest.mark.parametrize("days", [2, 3650, -2, -20_000])
async def test_a_step_of_the_clock_neither_drops_nor_delays(phone: Phone, days: int):
    step_s = 0.0
    clock = Clock(lambda: wall().timestamp() + step_s)
    phone.failure = Failed("unreachable", "no route")
    phone.tree.put(ENTRY, PHONE)
    machine = Machine(FilePath("unused"), options={"allow": parse_allowed("push.invalid")})
    with running_on(clock):
        async with running(agent.Notify(), phone.tree, wait_s=5, machine=machine, wall=SYSTEM.now):
            await phone.tree.send("home.notify", "Smoke")
            phone.error("pump")
            await anyio.sleep(5)
            step_s = days * 86_400
            await anyio.sleep(20)
            phone.failure = None
            assert await phone.after(70) == ["Smoke", "Error pump: down"]


async def test_a_start_in_a_wrong_year_drops_no_stored_message(phone: Phone):
    phone.failure = Failed("unreachable", "no route")
    async with phone.agent():
        await phone.tree.send("home.notify", "Smoke")
        await anyio.sleep(5)
    phone.failure = None
    machine = Machine(FilePath("unused"), options={"allow": parse_allowed("push.invalid")})
    with running_on(Clock(lambda: wall().timestamp() + 3650 * 86_400)):
        async with running(agent.Notify(), phone.tree, machine=machine, wall=SYSTEM.now):
            assert await phone.after(5) == ["Smoke"]


async def test_overlapping_patterns_deliver_once_and_a_deleted_channel_leaves_nothing(phone: Phone):
    async with phone.agent(events=["home.+.alarm", "home.cellar.#"], errors=False):
        phone.error("pump")
        for path in ("home.cellar.alarm", "home.notify"):
            await phone.tree.send(path, path)
        assert await phone.after(100) == ["home.cellar.alarm"]
        phone.tree.put(ENTRY, ABSENT)
        await anyio.sleep(5)
        assert phone.tree.at("@.notify.house.phone") is None


def plan(entry: dict[str, Any]) -> Plan[Any]:
    return agent.Notify().plan(Config(Path.parse("agent.notify.house"), {Path.parse(ENTRY): entry}))


(CHANNEL,) = plan(PHONE).bindings.values()


@given(st.lists(st.tuples(st.integers(0, 1000), st.sampled_from(PRIORITIES)), max_size=20))
def test_each_event_is_sent_exactly_once_within_the_size_limit(events: list[tuple[int, str]]):
    outbox, texts = Outbox(CHANNEL), []
    for number, (size, priority) in enumerate(events):
        outbox.add(Notification.of({"message": f"<{number}>{'ü' * size}", "priority": priority}, T0))
    while parcel := outbox.next({}, now := T0 + timedelta(minutes=len(texts))):
        texts.append(parcel.message.text)
        outbox.done(parcel, now)
        outbox = Outbox(CHANNEL, outbox.value())
    assert all(len(text.encode()) <= MAX_TEXT_BYTES for text in texts)
    assert all("".join(texts).count(f"<{number}>") == 1 for number in range(len(events)))


@pytest.mark.parametrize(
    ("entry", "complaint"),
    [
        ({"after": 5}, "needs one of ntfy, mail and webhook"),
        ({"ntfy": "https://push.invalid"}, "must end with a topic"),
        ({"ntfy": "topic"}, "starts with https://"),
        ({"webhook": "https://a:b@push.invalid"}, "belong in the secrets file"),
        ({"mail": "a@b.invalid"}, "mail needs a server"),
        ({"mail": "a@b.invalid\nBcc: c@d.invalid", "smtp": "mail.invalid"}, "expected a plain address"),
        ({"ntfy": PHONE["ntfy"], "quiet": "22:00..07:00"}, "give the agent a zone"),
        (PHONE | {"mail": "a@b.invalid"}, "an entry of their own"),
    ],
)
def test_mistakes_are_named(entry: dict[str, Any], complaint: str):
    (problem,) = plan(entry).problems
    assert complaint in problem.message


async def test_a_dead_host_is_reported_at_once_and_its_symptoms_are_not(phone: Phone):
    async with phone.agent():
        for name, code in (("host", "host_down"), ("rule", "input")):
            record = ErrorRecord(name, Path((name,)), code, "down", Severity.ERROR, 1, wall(), wall(), wall(), None)
            phone.tree.put(f"@.errors.{name}", record.value())
        assert [told.splitlines()[1] for told in await phone.after(15)] == ["down"]
        assert await phone.after(300) == []


async def test_the_death_of_another_host_is_news(phone: Phone):
    async with phone.agent():
        for text, news in (("attic is down", 1), ("shed is down", 1), ("shed is down", 0)):
            for resolved in (None, wall()):
                times = wall(), wall(), wall(), resolved
                record = ErrorRecord("host", Path(("host",)), "host_down", text, Severity.ERROR, 1, *times)
                phone.tree.put("@.errors.host", record.value())
                details = [told.splitlines()[1] for told in await phone.after(15)]
            assert details == ([] if resolved else [f"host: {text}"] * news)


@pytest.mark.parametrize(
    ("text", "is_muted"),
    [("attic and shed are down or cut off", True), ("barn is down or cut off; shed runs the house", False)],
)
def test_a_host_does_not_report_that_it_is_down_itself(text, is_muted):
    now = datetime(2027, 3, 1, tzinfo=UTC)
    troubles = Troubles(Path.parse("agent.notify.house.phone"), now, "shed")
    record = ErrorRecord("host", Path(("host",)), "host_down", text, Severity.ERROR, 1, now, now, now, None)
    troubles.take(Path.parse("@.errors.host"), record.value(), "cellar")
    assert troubles.current(now)[f"host: {text}"].is_muted == is_muted
