"""Expands the `view` setting into all the patterns that a node holds.

The setting names values and agents. The tables here add the entries that such programs use whatever their
configuration is. They are not read from the installed agents, since a view must not change when a library is missing.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kvnode.core.path import Path, Pattern, typed
from kvnode.core.view import SYSTEM_PATTERNS
from kvnode.data.errors import ErrorBook

_PER_AGENT: Final = ("@.status.agent", "@.errors", "@.acknowledged", "@.claims", "@.commands", "@.ask", "@.newcomers")
_PER_VALUE: Final = ("@.sources", "@.about", "@.holds", "@.commands.+.+", "@.inbox", "@.messages")
_ANY_AGENT: Final = ("@.buses.#", "@.trial.#", "@.types.#", "@.house", "@.locale")
_MESSAGES: Final = ("home.notify.#", "agent.notify.#", "@.inbox.home.notify.#", "@.messages.home.notify.#")
_STATUSES: Final = "@.status.agent.#"
"""A value is fresh only while its agent runs, and that may be on any host."""
_BY_KIND: Final = {
    "akumuli": (_STATUSES,),
    "battery": (_STATUSES,),
    "cal": (_STATUSES,),
    "ems": (_STATUSES,),
    "esphome": ("@.esphome.discovered.{name}",),
    "hass": (_STATUSES, "mqtt.homeassistant.#", "mqtt.kvnode.#"),
    "heat": (_STATUSES, "@.heat.#"),
    "homekit": (_STATUSES, "@.homekit.{name}"),
    "inv": ("inv.#", "@.presence.{name}"),
    "job": (_STATUSES, "@.jobs.{name}"),
    "mqtt": ("@.mqtt.bridges.#", "@.mqtt.discovered.{name}"),
    "notify": (_STATUSES, "@.errors.#", "@.acknowledged.#", "@.allowed.notify.#", "@.notify.{name}"),
    "pid": (_STATUSES,),
    "rules": (_STATUSES, "@.rules.{name}", "@.tried.{name}"),
    "satellite": ("@.console.satellite.{name}",),
    "schedule": (_STATUSES, "agent.ems.#"),
    "series": (_STATUSES,),
}
_ALL_TOPICS: Final = "mqtt.#"
_BROKER: Final = (
    "@.mqtt.wills.#",
    "@.mqtt.brokers.#",
    "@.mqtt.parts.#",
    "@.mqtt.logins.#",
    "@.mqtt.callers.#",
    "@.mqtt.certificates.#",
    "@.mqtt.passwords.#",
)
_SERVER_RECORDS: Final = ("@.status.agent", "@.errors", "@.acknowledged", "@.newcomers", "@.ask")


def expand_view(name: str, texts: Sequence[str], stored: Iterable[str] = ()) -> tuple[Pattern, ...] | None:
    """Return the view of the node `name`, or None for the whole tree. Raises PathError.

    A plain path stands for its subtree. The parts of the `stored` view that have come with agents are kept, so that an
    agent can leave without the node needing an empty store.
    """
    if not texts:
        return None
    given = [Pattern(typed(text.strip())) for text in texts]
    own = [Pattern.below(pattern.prefix) if pattern.is_exact else pattern for pattern in given]
    view = [pattern.text for pattern in own]
    view += [*SYSTEM_PATTERNS, Pattern.below(ErrorBook(Path(("node", name))).top).text]
    view += _for_agents(own)
    view += _for_broker(view)
    view += filter(_is_for_agents, stored)
    return tuple(Pattern(text) for text in dict.fromkeys(view))


def _for_agents(own: Sequence[Pattern]) -> Iterator[str]:
    texts = [pattern.text for pattern in own]
    agents = [text.removeprefix("agent.") for text in texts if text.startswith("agent.")]
    has_programs = bool(agents) or any(text.startswith("@.house.") for text in texts)
    if has_programs or any(pattern.matches(("home", "notify")) for pattern in own):
        yield from _MESSAGES
    if not has_programs:
        return
    yield from _ANY_AGENT
    for text in texts:
        if not text.startswith(("agent.", "@.")):
            yield from (f"{place}.{text}" for place in _PER_VALUE)
    names_topics = any(text.startswith("mqtt.") for text in texts)
    for agent in agents:
        yield from (f"{place}.{agent}" for place in _PER_AGENT)
        given_kind, _, name = agent.partition(".")
        for kind, needs in _BY_KIND.items():
            if given_kind in (kind, "+", "#"):
                yield from (need.format(name=name or "#") for need in needs)
        if given_kind == "mqtt" and not names_topics:
            yield _ALL_TOPICS


def _for_broker(view: Sequence[str]) -> list[str]:
    topics = [text.removeprefix("mqtt.") for text in view if text.startswith("mqtt.")]
    if not topics:
        return []
    return [
        *(f"@.mqtt.retained.{topic}" for topic in topics),
        *_BROKER,
        *(f"{place}.broker.#" for place in _SERVER_RECORDS),
        "@.used.#",
    ]


def _is_for_agents(text: str) -> bool:
    return text.startswith(("@.", "agent.")) or any(text in needs for needs in (_MESSAGES, *_BY_KIND.values()))
