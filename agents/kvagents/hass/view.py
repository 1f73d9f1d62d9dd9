"""The agent's incrementally updated view of the tree, and the state derived from it. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from kvagents.framework.toolbox.topics import message_path
from kvagents.hass.availability import AGENTS, availability_entries
from kvagents.hass.changes import ChangeStep, next_step
from kvagents.hass.config import Spec
from kvagents.hass.devices import HassDevice, devices_of
from kvagents.hass.messages import DEVICE, DiscoveryMessage, messages_of, read_message
from kvagents.hass.removed import REMOVED, Removed, Sent, repeated_removals
from kvagents.hass.values import Hidden, group_values, opt_in_values, read_values
from kvagents.hass.weeks import week_template
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.errors import ERRORS
from kvnode.model.locale import LOCALE, Locale
from kvnode.model.points import SUBTREES, TYPES, Points
from kvnode.model.sources import STATUS
from kvnode.model.weeks import WEEK

OURS: Final = message_path(AGENTS)


class View:
    """The current sources, user annotations, agent states and discovery messages."""

    def __init__(self, spec: Spec) -> None:
        self._spec: Final = spec
        self._points: Final = Points()
        self._locale = Locale()
        self._messages: Final[dict[Path, DiscoveryMessage]] = {}
        self._removed: Final[dict[Path, Removed]] = {}
        self._agents: Final[dict[Path, Any]] = {}
        """The current payloads of the availability topics."""
        self._known: tuple[tuple[HassDevice, ...], list[Hidden]] | None = None
        """Cached devices and hidden values. Reset when sources or annotations change."""
        self._shown_agents: set[str] = set()
        """The agents of those devices."""
        self._takers: Final[Mapping[Path, Callable[[Path, Any], None]]] = {
            **dict.fromkeys((*SUBTREES, TYPES), self._take_point),
            LOCALE: self._take_locale,
            REMOVED: self._take_removed,
            OURS: lambda path, value: _keep(self._agents, path, value),
            message_path(spec.prefix): lambda path, value: _keep(self._messages, path, read_message(path, value)),
        }

    @property
    def patterns(self) -> tuple[Path, ...]:
        """The subtrees whose entries must be passed to :meth:`take`."""
        return tuple(path for path in self._takers if path != REMOVED)

    def take(self, path: Path, value: Any) -> bool:
        """Record an entry's value, or ABSENT if deleted. Return True if it affects :meth:`next_step`."""
        for top, take in self._takers.items():
            if path.is_below(top):
                take(path, None if value is ABSENT else value)
                return top not in (STATUS, ERRORS, OURS)
        return False

    def _take_point(self, path: Path, value: Any) -> None:
        self._points.take(path, value)
        if not path.is_below(STATUS) and not path.is_below(ERRORS):
            self._known = None

    def _take_locale(self, path: Path, value: Any) -> None:
        if path == LOCALE:
            self._locale = Locale.from_value(value) or Locale()
            self._known = None

    def _take_removed(self, path: Path, value: Any) -> None:
        item = Removed.from_value(value)
        is_ours = item is not None and item.topic.startswith(f"{self._spec.prefix}/")
        _keep(self._removed, path, item if is_ours else None)

    # -- derived state -----------------------------------------------------------------------------------------

    @property
    def devices(self) -> tuple[HassDevice, ...]:
        """The devices that Home Assistant should show."""
        return self._found()[0]

    @property
    def hidden(self) -> list[Hidden]:
        """The values that cannot be shown, with reasons."""
        return self._found()[1]

    @property
    def is_on(self) -> bool:
        """True unless the agent has been told to show nothing."""
        return bool(self._spec.patterns)

    @property
    def opt_in(self) -> list[Path]:
        """The selected values that are shown only with ``hass: true``."""
        return opt_in_values(self._points.sources, self._points.abouts, self._spec.patterns)

    def _found(self) -> tuple[tuple[HassDevice, ...], list[Hidden]]:
        if self._known is None:
            spec, points = self._spec, self._points
            values, hidden = read_values(points.sources, points.abouts, spec.patterns, points.limits)
            values |= group_values(points, spec.patterns)
            hidden = [item for item in hidden if item.path not in values]
            for path in values.keys() & points.computed.keys():
                values[path] = replace(values[path], computed=points.computed[path])
            for path, value in values.items():
                if value.kind.name == WEEK:
                    values[path] = replace(value, template=week_template(value.point, self._locale))
            devices, more = devices_of(values, points.abouts, by_agent=spec.by_agent, is_old=spec.form != DEVICE)
            self._known = devices, [*hidden, *more]
            origins = (entity.value.origin for device in devices for entity in device.entities)
            self._shown_agents = {origin.agent for origin in origins if origin is not None}
        return self._known

    def availability(self, now: datetime) -> dict[Path, Any]:
        """Return the writes that bring the agents' availability topics up to date.

        Topics of deleted agents are removed. Others are kept, as another Home Assistant may use them.
        """
        self._found()
        agents = self._shown_agents
        wanted = availability_entries(agents, self._points, now)
        kept = {*wanted, *availability_entries(self._points.statuses.keys() - agents, Points(), now)}
        gone = {path: ABSENT for path in self._agents if path not in kept}
        return gone | {path: text for path, text in wanted.items() if self._agents.get(path) != text}

    def next_step(self, now: datetime) -> ChangeStep:
        """Return the next step towards the desired discovery messages."""
        shown = {message.topic: message for message in self._messages.values()}
        return next_step(shown, self._wanted(), self._removed.values(), now)

    def repeated_removals(self) -> tuple[list[Sent], list[Sent]]:
        """Return the two rounds of messages for a newly connected Home Assistant."""
        staying = [*self._messages.values(), *self._wanted().values()]
        return repeated_removals(self._removed.values(), staying, self._spec.prefix)

    def removal_topics(self) -> set[str]:
        """Return the topics at which a removed entity may have been announced."""
        return {item.removal_topic(self._spec.prefix) for item in self._removed.values()}

    def _wanted(self) -> dict[str, DiscoveryMessage]:
        return messages_of(self.devices, self._spec.prefix, form=self._spec.form)


def entries_of(step: ChangeStep) -> dict[Path, Any]:
    """Return the entries that a step writes. ABSENT deletes."""
    messages = {message_path(topic): ABSENT if text is None else text for topic, text in step.messages.items()}
    forget = {item.path: ABSENT for item in step.forget}
    return {**messages, **forget, **{item.path: item.value() for item in step.remember}}


def _keep(known: dict[Path, Any], path: Path, value: Any) -> None:
    if value is None:
        known.pop(path, None)
    else:
        known[path] = value
