"""Expands the `view` setting into all the patterns that a node holds.

The setting names values and agents. The tables here add the entries that describe those values, and those that every
agent uses. Each kind of agent declares its own further ones; see :mod:`kvnode.data.system.kind_files`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kvnode.core.path import Path, Pattern, typed
from kvnode.core.view import SYSTEM_PATTERNS
from kvnode.data.errors import ErrorBook
from kvnode.data.system.kind_files import view_declarations

_PER_AGENT: Final = ("@.status.agent", "@.errors", "@.acknowledged", "@.claims", "@.commands", "@.ask", "@.newcomers")
_OF_DEVICES: Final = ("@.sources", "@.about", "@.commands.+.+")
"""Without these, a command for a device would pass for a plain value, and replace the device's reading."""
_PER_VALUE: Final = (*_OF_DEVICES, "@.holds", "@.inbox", "@.messages")
_ANY_AGENT: Final = ("@.buses.#", "@.trial.#", "@.types.#", "@.house", "@.locale")
_MESSAGES: Final = ("home.notify.#", "agent.notify.#", "@.inbox.home.notify.#", "@.messages.home.notify.#")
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
    view += _for_values_and_agents(own)
    view += _for_broker(view)
    view += _kept_for_agents(list(stored), own)
    return tuple(Pattern(text) for text in dict.fromkeys(view))


def _for_values_and_agents(own: Sequence[Pattern]) -> Iterator[str]:
    texts = [pattern.text for pattern in own]
    agents = _agents_in(texts)
    has_programs = bool(agents) or any(text.startswith("@.house.") for text in texts)
    if has_programs or any(pattern.matches(("home", "notify")) for pattern in own):
        yield from _MESSAGES
    if has_programs:
        yield from _ANY_AGENT
    places = _PER_VALUE if has_programs else _OF_DEVICES
    for text in texts:
        if not text.startswith(("agent.", "@.")):
            yield from (f"{place}.{text}" for place in places)
    for agent in agents:
        yield from (f"{place}.{agent}" for place in _PER_AGENT)
        yield from _declared_for(agent, own) or ()


def _agents_in(texts: Iterable[str]) -> list[str]:
    """Return the part after ``agent.`` of each pattern that has one, such as ``gpio.attic.#``."""
    return [text.removeprefix("agent.") for text in texts if text.startswith("agent.")]


def _declared_for(agent: str, own: Sequence[Pattern]) -> list[str] | None:
    """Return the patterns that an agent's kind declares, or None if that kind cannot be asked."""
    kind, _, below = agent.partition(".")
    declarations = view_declarations(None if kind in ("+", "#") else kind)
    if all(declared.view is None for declared in declarations):
        return None
    below = below or "#"
    name = "+" if below == "#" else below.removesuffix(".#")
    texts = []
    for declared in declarations:
        texts += [text.replace("{name}.#", below).replace("{name}", name) for text in declared.view or ()]
        for subtree in map(Pattern, declared.default_view):
            is_named = any(pattern.prefix.is_below(subtree.prefix) for pattern in own)
            if not is_named and len(declarations) == 1:
                texts.append(subtree.text)
    return texts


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


def _kept_for_agents(stored: Sequence[str], own: Sequence[Pattern]) -> list[str]:
    """Return the stored patterns that have come with agents. If a kind cannot be asked, that may be any of them."""
    declared = set(_MESSAGES)
    for agent in _agents_in(stored):
        texts = _declared_for(agent, own)
        if texts is None:
            return list(stored)
        declared.update(texts)
    return [text for text in stored if text.startswith(("@.", "agent.")) or text in declared]
