"""The context in which a part of an automation is translated."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from hashlib import blake2s
from typing import Any, Final

from kvagents.rules.home_assistant.entities import HOME, Entities, slug
from kvagents.rules.home_assistant.syntax import Unsupported, duration
from kvnode.core.path import Path

RELAYS: Final = HOME / ("automation",)
"""Values and events below this path connect imported rules."""
CALLS: Final = HOME / ("hass", "call")
EVENTS: Final = HOME / ("hass", "event")
TRIGGERS: Final = EVENTS / ("device",)
"""With `CALLS` and `EVENTS`, the paths of the hass agent."""
MAX_ACTIONS: Final = 20_000
"""The most actions that are translated for one automation, with scripts and loops expanded."""


Step = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Computed:
    """A value that is known only when the rule runs: an `expression` of this `type`, or the state of an `entity`.

    Beside ``number``, ``boolean`` and ``text``, the types are ``field`` for a field of an event, ``template`` for text
    with expressions in it, and ``previous`` for the old state of the entity that `expression` names. A
    ``moment`` is the last change at the path `expression`, and an ``age`` is the time from then until ``now``.
    ``today`` is a time of day in hours, and ``alarm`` the path of one.
    ``wait.trigger`` has the type ``trigger``, and `expression` is true if there is one.
    """

    expression: str = ""
    type: str = "state"
    entity: str | None = None

    @property
    def is_attribute(self) -> bool:
        """True for an attribute of an entity. Attributes have types, whereas a state is text."""
        return self.entity is not None and self.entity.count(".") > 1


@dataclass(slots=True)
class Extras:
    """The needs of an automation beside its own rules. Automations may share the `rules`."""

    rules: dict[str, dict[str, Any]] = field(default_factory=dict)
    values: dict[Path, Any] = field(default_factory=dict)
    """Values that must exist at the start."""
    attributes: set[str] = field(default_factory=set)
    """The entities whose attributes its templates read."""
    watched: dict[str, set[str]] = field(default_factory=dict)
    """For each value that ends a wait, the paths of the wait's triggers."""
    scripts: dict[str, None] = field(default_factory=dict)
    """The scripts that run as rules of their own."""
    notes: dict[str, None] = field(default_factory=dict)
    """Differences from the original."""
    actions: int = 0


@dataclass(frozen=True, slots=True)
class Scope:
    """`variables` include ``trigger.id`` and the like; one that cannot be translated is an Unsupported.

    A flag that may turn true at the very moment of the trigger is raised `lead_s` earlier.
    """

    entities: Entities
    extras: Extras
    variables: Mapping[str, Any] = field(default_factory=dict)
    lead_s: float = 0.0
    depth: int = 0
    """The number of scripts that are being expanded."""
    is_nested: bool = False
    """True in a script after which its caller goes on, so that it cannot end the run."""
    mode: str = "single"
    """That of the automation."""
    owner: str = ""
    """The name of the automation or script."""
    fresh: frozenset[str] = frozenset()
    """The paths whose change may have started the run at this very moment."""
    at: Any = None
    """The present time, if it is that of a trigger, such as ``sunset``."""
    choices: list[str] = field(default_factory=list)
    """Collects the tests by which the templates of an action choose."""
    assumed: Mapping[str, bool] = field(default_factory=dict)
    """The results of those tests in the branch that is being translated."""

    def after_delay(self) -> Scope:
        """Return the scope after a delay, when variables no longer equal the values that they were computed from."""
        late = {
            name: Unsupported(f"{name} is not supported after a delay")
            for name, value in self.variables.items()
            if isinstance(value, Computed)
        }
        return replace(self, variables={**self.variables, **late}, at=None, fresh=frozenset())

    def flag(self, title: str, cause: Mapping[str, Any]) -> str:
        """Add a state rule that keeps a value true while it is active, and return the name of that value."""
        name = f"{title}_{digest(cause)}"
        path = RELAYS / (name,)
        self.extras.rules[name] = {**cause, "do": {str(path): True}, "else": {str(path): False}}
        return self.boolean(path)

    def pulse(self, path: str, cause: str, length_s: float) -> str:
        """Add a value that is true for some time after ``when`` or ``at`` with this path, and return its name."""
        name = f"{slug(path.rpartition('.')[2])}_{'recent' if cause == 'when' else 'due'}_{digest([path, length_s])}"
        flag = RELAYS / (name,)
        self.extras.rules[name] = {cause: path, "do": [{str(flag): True}, duration(length_s), {str(flag): False}]}
        return self.boolean(flag)

    def boolean(self, path: Path) -> str:
        """Add a value that is false at first, and return its name."""
        self.extras.values[path] = False
        return self.entities.name_for(path, "flag", "_".join(map(str, path[len(RELAYS) :])))


def digest(value: Any) -> str:
    """Return a short name that is the same in each import."""
    return blake2s(json.dumps(value, sort_keys=True).encode(), digest_size=3).hexdigest()
