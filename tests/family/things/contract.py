"""The contract: one thing is the same in every client.

For each pair of a row and a client, the client shows what the device has. A command changes the right part and nothing
else, or the client is told that it was refused, and nothing changes. The findings are raised at the end.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.device_model import find_devices
from kvnode.model.points import Points
from tests.failover.lan import until
from tests.failover.tour import say
from tests.family.things import modes, rows
from tests.family.things.clients import WAIT_S, Client
from tests.family.things.rows import ROWS, Row
from tests.family.things.world import World
from tests.family.views import ABSENT

_WITHOUT_REASONS = ("Not authorized", "Payload format invalid", "status ")
"""MQTT's acknowledgements and HomeKit's answers carry only a code."""


def _becomes(look: Callable[[], Any], wanted: Any, what: str) -> None:
    end = time.monotonic() + WAIT_S
    while (seen := look()) != wanted:
        assert time.monotonic() < end, f"{what} {seen!r}, not {wanted!r}"
        time.sleep(0.2)


class Contract:
    def __init__(self, world: World, things: Sequence[Row] = ROWS) -> None:
        self._world = world
        self._rows = things
        self._outputs = [row for row in things if row.outputs and row.mode in (None, "heat")]
        self._quick = [row for row in self._outputs if row.name in ("Hall lamp", "Den thermostat", "Work lamps")]
        """The rows that show that a limit lets the right commands through."""
        self._findings: list[str] = []
        self._count = 0

    def finish(self) -> None:
        say(f"{self._count} commands, {len(self._findings)} findings")
        assert not self._findings, "\n".join(self._findings)

    def check(self, row: Row, client: Client, refusal: str | None = None) -> None:
        """Try one pair. With `refusal`, the command must be refused with these words."""
        with self._noting(f"{row.key} through {client.name}, expecting {refusal or 'no limit'}"):
            self._check(row, client, refusal)

    @contextmanager
    def _noting(self, attempt: str) -> Iterator[None]:
        self._count += 1
        try:
            yield
        except AssertionError as error:
            self._findings.append(f"{attempt}: {error}")
            say(self._findings[-1])

    def _check(self, row: Row, client: Client, refusal: str | None) -> None:
        world = self._world
        world.prepare(row)
        self._shows_the_truth(row, client)
        wanted = world.truths()
        value = row.other(world.truth(row))
        answer = client.command(row, True if row.is_event else value)
        if refusal is None:
            assert answer is None, f"refused: {answer}"
            wanted |= dict.fromkeys(world.affected_by(row), value)
        else:
            assert answer is not None, "the client was told of no refusal"
            assert refusal in answer or answer.startswith(_WITHOUT_REASONS), f"refused for another reason: {answer}"
        _becomes(lambda: dict(world.truths().items() - wanted.items()), {}, "the devices differ in")
        self._shows_the_truth(row, client)

    def _shows_the_truth(self, row: Row, client: Client) -> None:
        if client.name == rows.APPLE and row.apple is None:
            assert client.read(row) == ABSENT
        elif not row.is_event:
            _becomes(lambda: client.read(row), self._world.truth(row), "it shows")

    def rows_are_of_their_sorts(self) -> None:
        points = Points()
        for top in (SOURCES, ABOUT):
            for entry in self._world.tree.tree(top):
                points.take(entry.path, entry.value)
        devices = find_devices(points)
        for row in self._rows:
            if row.sort not in rows.BESIDE_THE_MODEL:
                assert devices.owner(Path.parse(row.point)).type.name == row.sort, row.name

    def every_day(self, clients: Sequence[Client]) -> None:
        """Command each thing both ways through each client."""
        for row in self._rows:
            for client in clients:
                self._world.drift(row)
                if client.name in row.refused:
                    self.check(row, client, "")
                else:
                    self.check(row, client)
                    self.check(row, client)

    def dimming_a_group(self, clients: Sequence[Client]) -> None:
        """Only one of its lamps has a dimmer."""
        self._world.tree.command("home.work_lamps", True, timeout=WAIT_S)
        self._world.tree.command(rows.DIMMED_GROUP.path, 100, timeout=WAIT_S)
        for client in clients:
            self.check(rows.DIMMED_GROUP, client)

    def stopping_a_group(self, clients: Sequence[Client]) -> None:
        """The Home app has no button that stops a blind."""
        for client in clients:
            if client.name != rows.APPLE:
                self.check(rows.STOPPED_GROUP, client)

    def every_mode(self, clients: Sequence[Client]) -> None:
        """Each client shows each mode or its nearest equivalent, and can choose those that it shows."""
        for mode in modes.MODES:
            for client in clients:
                with self._noting(f"the mode {mode} through {client.name}"):
                    self._check_mode(mode, client)

    def _check_mode(self, mode: str, client: Client) -> None:
        def choose_at_the_device(chosen: str) -> None:
            self._world.change_at_the_device(modes.POINT, chosen)
            _becomes(lambda: client.read(modes.ROW), modes.shown_by(client.name, chosen), "it shows")

        shown = modes.shown_by(client.name, mode)
        choose_at_the_device(mode)
        if client.name == rows.APPLE:  # the app repeats the mode that it shows
            assert client.command(modes.ROW, shown) is None
            assert self._world.truth(modes.ROW) == mode
        choose_at_the_device("heat" if mode == "off" else "off")
        assert client.command(modes.ROW, shown) is None
        _becomes(lambda: self._world.truth(modes.ROW), modes.chosen_by(client.name, shown), "the device has")

    def by_voice(self, siri: Client) -> None:
        """The setpoint of the present mode changes, and the mode stays."""
        for row in self._rows:
            if row.mode is not None:
                self.check(row, siri, "" if row.mode == "auto" else None)
                assert self._world.tree.get(f"{row.path}.climate.mode").value == row.mode

    def between_two_setpoints(self, clients: Sequence[Client]) -> None:
        """In the mode auto, one temperature for the whole thermostat is refused. The page has two dials instead."""
        row = next(row for row in ROWS if row.mode == "auto")
        whole = replace(row, paths={}, apple=("TEMPERATURE_TARGET",) * 2, refused=(rows.RULE,))
        for client in clients:
            if client.name != rows.PAGE:
                self.check(whole, client, "setpoint_high")

    def _all_refuse(self, clients: Sequence[Client], refusal: str) -> None:
        for row in self._outputs:
            for client in clients:
                if client.name not in row.refused:
                    self.check(row, client, refusal)

    @contextmanager
    def _kept_by_rule(self, name: str, **settings: Any) -> Iterator[None]:
        """Let a rule keep all outputs as they are."""
        world = self._world
        for row in self._outputs:
            world.prepare(row)
        kept = {row.point: world.truth(row) for row in self._outputs}
        switch = f"home.{name}"
        rule = {"while": switch, "do": kept, **settings}
        world.apply(name, values={switch: {"kind": "switch", "initial": False}}, rules={name: rule})

        def is_active() -> bool:
            state = world.tree.point(f"@.rules.house.{name}").reading
            return state is not None and bool(state.value.get("active"))

        world.tree.set(switch, True)
        until(is_active, f"the rule {name}")
        yield
        world.tree.set(switch, False)
        until(lambda: not is_active(), f"the end of the rule {name}")

    def _safety_holds(self) -> list[bool]:
        return [self._world.tree.point(point).safety is not None for row in self._outputs for point in row.outputs]

    def under_a_safety_hold(self, clients: Sequence[Client]) -> None:
        with self._kept_by_rule("storm", level="safety"):
            until(lambda: all(self._safety_holds()), "the safety holds")
            self._all_refuse(clients, "storm")
        until(lambda: not any(self._safety_holds()), "the end of the safety holds")

    def under_a_hand_hold(self, children: Sequence[Client], adults: Sequence[Client]) -> None:
        """A child and a rule give way to a hold, and an adult's command ends it."""
        tree = self._world.tree
        for row in self._outputs:
            self._world.prepare(row)
            tree.hold(row.point, self._world.truth(row), 3600, timeout=WAIT_S)
            for client in children:
                self.check(row, client, "overruled")
            if row in self._quick:
                for client in adults:
                    tree.hold(row.point, self._world.truth(row), 3600, timeout=WAIT_S)
                    self.check(row, client)
            tree.release(row.path, timeout=WAIT_S)

    def as_a_child(self, clients: Sequence[Client]) -> None:
        """A child uses things, but not against an active rule."""
        for row in self._quick:
            for client in clients:
                self.check(row, client)
        with self._kept_by_rule("bedtime"):
            self._all_refuse(clients, "while the rule bedtime is active")

    def in_a_trial(self, clients: Sequence[Client], bridge: str) -> None:
        """Only the agent `bridge` is handed over, so that its client can be asked."""
        home = self._world.home
        home.kv("set", "@.trial", "true")
        home.kv("trial", "hand-over", f"agent.{bridge}.house", "--yes")
        for row in self._outputs:
            repeat = partial(self._world.tree.command, row.point, self._world.truth(row))
            until(lambda repeat=repeat: "trial" in repeat().message, f"the trial of {row.name}")
        self._all_refuse(clients, "trial")
