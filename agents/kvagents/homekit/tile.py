"""The accessories that phones see: the values of their characteristics, and the commands for what phones write."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final

from pyhap.accessory import Accessory
from pyhap.const import HAP_SERVER_STATUS
from pyhap.iid_manager import IIDManager

from kvagents.framework import Known, Link, WatchItem
from kvagents.framework.planning.profiles import TIMEOUT_S, Profile
from kvagents.homekit.selection import Function, Thing
from kvagents.homekit.services import PRESS, TRAVEL_TARGETS, Readings, Trait, commands, travel_target
from kvagents.homekit.thermostat import HIGH, LOW, MODE, TARGET, Thermostat
from kvagents.homekit.travel import Motion, Travel
from kvnode.client import EventItem, Gap, Quality, Uptodate
from kvnode.core.path import Path
from kvnode.model.outcomes import Outcome, Result

QUICK_DEVICE_S: Final = 5.0
_INFORMATION: Final = 0x3E
_NO_CONTACT: Final = (Quality.LOST, Quality.STALE)
_WRONG_VALUE: Final = (ValueError, TypeError, OverflowError)


class Rejected(Exception):
    """A phone's write to one characteristic was refused, with this HAP `status`."""

    def __init__(self, status: int) -> None:
        super().__init__(status)
        self.status: Final = status


class _NumbersByType(IIDManager):  # type: ignore[misc]  # the library has no types
    """Derives numbers from types and slots, so that they stay when an accessory gains or loses a part."""

    def get_iid_for_obj(self, obj: Any) -> Any:
        service = getattr(obj, "service", obj)
        number = (service.unique_id or 0) << 20 | service.type_id.time_low << 12
        if obj is not service:
            return number | obj.type_id.time_low
        return 1 if obj.type_id.time_low == _INFORMATION else number


class Tile:
    """The accessory for a thing, with a :class:`Panel` for each of its functions."""

    def __init__(self, driver: Any, thing: Thing, link: Link) -> None:
        self.thing: Final = thing
        self.hap: Final = Accessory(driver, thing.name, thing.aid, _NumbersByType())
        self.hap.set_info_service("1.0", "kvnode", thing.functions[0].service.name, str(thing.aid))
        self.panels: Final = [Panel(self.hap, function, link) for function in thing.functions]
        if any(function.key_number for function in thing.functions):
            self.hap.add_preload_service("ServiceLabel").configure_char("ServiceLabelNamespace", value=1)
        if len(self.panels) > 1:
            self.panels[0].hap.is_primary_service = True

    def find(self, iid: int) -> tuple[Panel | None, Any]:
        """Return the characteristic with this number, or None, and the panel that it belongs to, if any."""
        char = self.hap.get_characteristic(self.thing.aid, iid)
        return next((panel for panel in self.panels if char is not None and char.service is panel.hap), None), char

    def close(self) -> None:
        """Stop listening for presses."""
        for panel in self.panels:
            panel.close()


class Panel:
    """One service of an accessory. `silent` has the characteristics without a trustworthy value.

    A characteristic that a phone has written keeps that value until the device reports it, or until its time is up.
    """

    def __init__(self, accessory: Any, function: Function, link: Link) -> None:
        self.service: Final = function.service
        self.traits: Final = {trait.name: trait for trait in self.service.traits}
        labels = {"ConfiguredName": function.label, "ServiceLabelIndex": function.key_number}
        labels = {name: value for name, value in labels.items() if value}
        self.hap: Final = accessory.add_preload_service(self.service.name, [*self.traits, *labels], function.slot)
        self.chars: Final = {name: self.hap.configure_char(name, one.properties) for name, one in self.traits.items()}
        for name, value in labels.items():
            self.hap.configure_char(name, {"Permissions": ["pr"]}, value=value)
        self.silent = set(self.traits)
        self.is_lost = False
        """True while the agent of its device says that it cannot be reached."""
        self._awaited: Final[dict[str, float]] = {}
        self._reported: Final[dict[str, Any]] = {}
        """The characteristics according to the device, as far as it has readings."""
        self._commanded: Final[dict[str, Any]] = {}
        self._accepted: Final[dict[str, Any]] = {}
        self._has_ignored_a_command = False
        self._profile: Final = Profile(kind=self.service.main.kind_name)
        self._patience_s: Final = TIMEOUT_S.get(self._profile.kind or "", QUICK_DEVICE_S)
        self._travel: Final = Travel(reports_movement=bool(self.service.travel and self.service.travel[1]))
        self._is_live = False
        self.close = link.subscribe(self.service.main.path, self._hear) if PRESS in self.traits else lambda: None

    def refresh(self, known: Mapping[str, Known], now: float) -> None:
        """Show the values of the points, which are given by path. Phones that have subscribed hear of each change."""
        states = {point.path: known[str(point.path)] for point in self.service.points}
        readings = Readings({path: state.value for path, state in states.items() if state.is_fresh})
        readings = readings._replace(motion=self._motion(readings, now))
        self.is_lost = states[self.service.main.path].freshness is Quality.LOST
        self.silent = set()
        self._reported.clear()
        for name, trait in self.traits.items():
            try:
                if not self._show_trait(trait, states[(trait.point or self.service.main).path], readings, now):
                    self.silent.add(name)
            except _WRONG_VALUE:
                self.silent.add(name)

    def _motion(self, readings: Readings, now: float) -> Motion:
        if self.service.travel is None:
            return Motion()
        position, movement = (
            None if point is None else readings.values.get(point.path) for point in self.service.travel
        )
        if isinstance(position, bool):  # a contact
            position = 100 if position else 0
        elif not isinstance(position, int | float) or not math.isfinite(position):
            position = None
        return self._travel.observe(position, movement, now)

    def _show_trait(self, trait: Trait, state: Known, readings: Readings, now: float) -> bool:
        """Update one characteristic, given the state of its point. Return False if it has nothing to show."""
        has_reading = state.is_fresh and state.value is not None
        if trait.point is None or has_reading:
            if not state.is_fresh and state.freshness is not Quality.MISSING:
                return False
            if trait.name != PRESS:
                self._show(trait.name, trait.shown(readings), now)
            return True
        if trait.unknown is not None:
            self._show(trait.name, trait.unknown, now)
            return state.freshness not in _NO_CONTACT
        # A lamp that has never reported a colour still works, and so does a helper that was never set.
        main = self.service.main
        is_optional = trait.name == PRESS or (trait.target is not None and (trait.point != main or main.source is None))
        is_unread = state.freshness is Quality.MISSING or state.value is None
        return is_optional and is_unread and state.freshness is not Quality.LOST

    def _show(self, name: str, value: Any, now: float) -> None:
        char = self.chars[name]
        if value is None:
            return
        self._reported[name] = value
        if name in self._awaited:
            has_obeyed = self._profile.is_close(char.value, value)
            if not has_obeyed and now < self._awaited[name]:
                return
            del self._awaited[name]
            self._has_ignored_a_command = not has_obeyed
        char.set_value(value)

    def _hear(self, item: WatchItem) -> None:
        """Pass on the presses of a key, but not the last one that a snapshot repeats."""
        if isinstance(item, (Uptodate, Gap)):
            self._is_live = isinstance(item, Uptodate)
        elif self._is_live and isinstance(item.value, (str, int)):
            is_repeated = isinstance(item, EventItem) and self.service.main.repeats_a_write(item.author)
            if not is_repeated and (gesture := self.traits[PRESS].read(item.value)) is not None:
                self.chars[PRESS].set_value(gesture)

    def accept(self, name: str, value: Any, phone: object) -> None:
        """Show the value that a phone has written to one characteristic. Raises Rejected."""
        if name not in self.traits:  # such as the unit of a thermostat's display
            raise Rejected(HAP_SERVER_STATUS.READ_ONLY_CHARACTERISTIC)
        trait, char = self.traits[name], self.chars[name]
        if not isinstance(value, int | float):
            raise Rejected(HAP_SERVER_STATUS.INVALID_VALUE_IN_REQUEST)
        if name == MODE and self.service.thermostat is not None:  # its meaning depends on the rest of the request
            if not self.service.thermostat.takes(value):
                raise Rejected(HAP_SERVER_STATUS.INVALID_VALUE_IN_REQUEST)
            self._accepted[name] = value
            return
        if trait.target is not None and trait.target.command is None and value != char.value:
            raise Rejected(HAP_SERVER_STATUS.READ_ONLY_CHARACTERISTIC)
        try:
            if not math.isfinite(value):
                raise ValueError(value)
            char.client_update_value(value, phone)
        except _WRONG_VALUE:
            raise Rejected(HAP_SERVER_STATUS.INVALID_VALUE_IN_REQUEST) from None
        self._accepted[name] = char.value

    def commands(self, names: Iterable[str], now: float) -> dict[Path, Any]:
        """Return the commands for characteristics that were accepted together, and begin to wait for the device.

        Raises Rejected.
        """
        written = {name: self._accepted[name] for name in names}
        if self.service.thermostat is not None:
            written = self._interpret(self.service.thermostat, written)
        self._commanded.update(written)
        for name in written:
            if self._trait(name).derive is None:
                self._awaited[name] = now + self._patience_s
        if (target := travel_target(written)) is not None:
            self._travel.command(target, now, self._patience_s)
        return commands(self.service, written, self._shown())

    def _interpret(self, thermostat: Thermostat, written: Mapping[str, Any]) -> dict[str, Any]:
        """Return the characteristics that a request changes, and show them in place of the `written` ones."""
        before = self._reported | {name: self._commanded[name] for name in self._awaited}
        if self.traits[MODE].point is None:
            before[MODE] = self.traits[MODE].rest
        try:
            changes = thermostat.changes(written, before)
        except ValueError:
            self._set_values(written, before)
            raise Rejected(HAP_SERVER_STATUS.INVALID_VALUE_IN_REQUEST) from None
        self._set_values([MODE, *written, *changes], before | changes)
        if MODE in written and written[MODE] != self.chars[MODE].value:
            self.chars[MODE].notify()  # the phone believes in the mode that it has written
        return {name: self.chars[name].value for name in changes}

    def _set_values(self, names: Iterable[str], values: Mapping[str, Any]) -> None:
        for name in values.keys() & names:
            with suppress(ValueError):  # the device reports a mode that it does not list
                self.chars[name].set_value(values[name])

    def _shown(self) -> dict[str, Any]:
        return {name: char.value for name, char in self.chars.items()}

    def _trait(self, name: str) -> Trait:
        return self.traits[name].in_mode(self._shown()) or self.traits[name]

    def settle(self, results: Mapping[Path, Result]) -> set[str]:
        """Return the characteristics whose commands have failed.

        One that the device has yet to answer counts as working, unless the device ignored the previous one.
        """
        failed = {path for path, result in results.items() if not self._has_worked(result)}
        names = {trait.name for trait in map(self._trait, self.traits) if trait.target and trait.target.path in failed}
        if failed and failed == results.keys():  # some writes have no command of their own, such as On with a level
            names = set(self.traits)
        if not names.isdisjoint((LOW, HIGH)):  # one end may have been moved for the sake of the other
            names |= {LOW, HIGH, TARGET}
        for name in names:
            self._awaited.pop(name, None)
        if not names.isdisjoint(TRAVEL_TARGETS):
            self._travel.cancel()
        return names

    def _has_worked(self, result: Result) -> bool:
        if result.outcome is Outcome.PENDING and self.is_lost:
            return False
        if result.outcome is Outcome.PENDING or (result.outcome is Outcome.SENT and result.message):
            return not self._has_ignored_a_command or self._profile.kind in TIMEOUT_S
        if result.is_carried_out:
            self._has_ignored_a_command = False
        return result.is_carried_out
