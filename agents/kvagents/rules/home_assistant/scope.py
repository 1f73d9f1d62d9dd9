"""The context in which a part of an automation is translated."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from kvagents.framework.toolbox.moved_in import HOME
from kvagents.rules.home_assistant.entities import Entities
from kvagents.rules.home_assistant.syntax import Unsupported
from kvnode.core.path import Path

RELAYS: Final = HOME / ("automation",)
"""The values and events of waits, timers and loops are below this path."""
CALLS: Final = HOME / ("hass", "call")
EVENTS: Final = HOME / ("hass", "event")
TRIGGERS: Final = EVENTS / ("device",)
"""With `CALLS` and `EVENTS`, the paths of the hass agent."""
KNX_EVENT: Final = HOME / ("knx", "event")
KNX_SEND: Final = HOME / ("knx", "send")
"""The paths at which the knx agent reports and takes single telegrams."""
MAX_ACTIONS: Final = 20_000
"""The most actions that are translated for one automation, with scripts and loops expanded."""


Step = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Computed:
    """A value that is known only when the rule runs: an `expression` of this `type`, or the state of an `entity`.

    Beside ``number``, ``boolean`` and ``text``, the types are ``field`` for a field of an event, ``template`` for text
    with expressions in it, and ``previous`` for the old state of the entity that `expression` names. A
    ``moment`` lies `expression` seconds in the past, and an ``age`` is the time from then until ``now``.
    ``today`` is a time of day in hours, and ``alarm`` the path of one.
    ``wait.trigger`` has the type ``trigger``, and `expression` is true if there is one.
    """

    expression: str = ""
    type: str = "state"
    entity: str | None = None
    first: str | None = None
    """For a field that is a list, the field with its first item."""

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
    knx_events: dict[str, Any] = field(default_factory=dict)
    """The group addresses that its triggers name, with their types."""
    helpers: dict[str, str] = field(default_factory=dict)
    """The names of its helper rules, by what they do."""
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
    is_trigger: bool = False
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

    def helper(self, purpose: str, content: Any) -> str:
        """Return the name for a rule that helps this one. The same `content` gets the same name."""
        names, stem = self.extras.helpers, f"{self.owner}__{purpose}"
        count = sum(name.startswith(stem) for name in names.values())
        return names.setdefault(f"{stem} {content!r}", f"{stem}_{count + 1}" if count else stem)

    def flag(self, name: str, cause: Mapping[str, Any]) -> str:
        """Add a state rule that keeps a value true while it is active, and return the name of that value."""
        path = RELAYS / (name,)
        self.extras.rules[name] = {**cause, "do": {str(path): True}, "else": {str(path): False}}
        return self.value(path, False)

    def value(self, path: Path, initial: Any) -> str:
        """Add a value for the rules' own use, and return its name."""
        self.extras.values[path] = initial
        return self.entities.name_for(path, "flag", "_".join(map(str, path[len(RELAYS) :])))
