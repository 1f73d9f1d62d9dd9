"""Resolves the names in one rule to paths, and parses its expressions. Pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Final

from kvagents.framework import AttributeProblem, Config, Problem, as_path, attribute_errors, attribute_path, read_path
from kvagents.framework.planning.expression import Expression, names_in
from kvagents.framework.planning.moments import DAYS
from kvagents.rules.catalogue import Catalogue, Selection
from kvagents.rules.rule import AGGREGATES, FIELD, MAX_MEMBERS, OWN_NAMES, Aggregate
from kvnode.core.path import Path
from kvnode.data.literals import ANYTHING, MISFIT, UNMATCHED, WORDS, Domain

_OWN_DOMAINS: Final = {"hour": Domain(unit="h"), "sun": Domain(unit="°"), "day_of_week": Domain(options=DAYS)}
_DATE_NAMES: Final = ("day_of_month", "month_of_year")
"""A declared value of such a name takes precedence."""


class Names:
    """The scope of the rule at `path`. It collects the rule's `inputs`, and the `problems` that do not stop it."""

    def __init__(self, config: Config, path: Path) -> None:
        own = config.own(path)
        self.catalogue: Final = config.read_once(Catalogue, config.root)
        self.inputs: Final[dict[str, Path | Aggregate]] = {}
        self.problems: Final[list[Problem]] = []
        self._path: Final = path
        self._base: Final = read_path(config, path, "in")
        self.use: Final = {str(name): self._used(str(name), text) for name, text in own.get("use", {}).items()}
        self.when: Final = self.target("when", own["when"]) if "when" in own else None

    def report(self, key: str, message: str, code: str = MISFIT) -> None:
        """Note a problem below the rule's entry, because one at the entry would mean that the rule does not run."""
        self.problems.append(Problem(self._path / key, message, code=code))

    def domain(self, what: Path | Aggregate) -> Domain:
        """Return the values that an input or output can have."""
        if isinstance(what, Path):
            return Domain.of(self.catalogue.point(what))
        return what.domain if what.how in ("min", "max", "mean") else ANYTHING

    def is_known(self, name: str) -> bool:
        """Return True if a name without dots is in ``use``, or is a declared point below ``in``."""
        return name in self.use or (self._base is not None and self._base / (name,) in self.catalogue)

    def select(self, key: str, text: str) -> Selection:
        """Resolve a pattern, or ``KIND in PLACE``."""
        with attribute_errors(key, text):
            selection = self.catalogue.select(text)
        if len(selection.points) > MAX_MEMBERS:
            raise AttributeProblem(key, f"{text} matches {len(selection.points)} values, the limit is {MAX_MEMBERS}")
        return selection

    def _used(self, name: str, given: Any) -> Path | Aggregate:
        """Parse one item of ``use``."""
        if not name.isidentifier():
            raise AttributeProblem("use", f"{name!r} is not a valid name: use letters, digits and _")
        how, _, rest = str(given).partition(" ")
        if rest and how in AGGREGATES:
            return self._aggregate(how, rest.strip())
        with attribute_errors("use", name):
            return given if isinstance(given, Path) else as_path(str(given))

    def _aggregate(self, how: str, text: str) -> Aggregate:
        selected, _, condition = text.partition(" where ")
        selection = self.select("use", selected.strip())
        points = selection.points
        if not points and not selection.is_open:
            self.report("use", f"{selected} matches no value", UNMATCHED)
        domains = {Domain.of(point) for point in points}
        domain = domains.pop() if len(domains) == 1 else ANYTHING
        where = self._parsed("use", condition, ("value",), {"value": domain} if points else {}) if condition else None
        return Aggregate(
            how,
            selection.pattern,
            members=None if selection.is_open else frozenset(point.path for point in points),
            where=where,
            labels={point.path: self.catalogue.label(point) for point in points} if how == "names" else {},
            domain=domain,
            text=f"{how} {text}",
        )

    def _find(self, key: str, name: str) -> Path | Aggregate:
        """Resolve a name through ``use``, or else as a child of ``in``. One with a dot is a full path."""
        if "." in name:
            return attribute_path(key, name)
        if name in self.use:
            return self.use[name]
        if self._base is None:
            raise AttributeProblem(key, f"unknown name {name}: set `in` to its parent path, or define it in `use`")
        return self._base / (name,)

    def target(self, key: str, name: Any) -> Path:
        """Resolve a name to a single path. Text with a dot is a full path."""
        text = str(name)
        path = attribute_path(key, name)
        if len(path) > 1:
            return path
        if "." in text and self._base is not None:  # a single element with an escaped dot
            return self._base / path
        found = self._find(key, text if text in self.use or not path else str(path[0]))
        if isinstance(found, Aggregate):
            raise AttributeProblem(key, f"{text} combines several values ({found}); expected a single path")
        return found

    def expression(self, key: str, given: Any) -> Expression:
        """Parse an expression, and add its names to `inputs`."""
        text = str(given).lower() if isinstance(given, bool) else str(given)
        names = sorted(names_in(text)) or ["value"]
        domains = {name: domain for name in names if (domain := self._domain_of(key, name)) is not None}
        found = self._parsed(key, text, names, domains)
        for name in sorted(found.used):
            if name.startswith(FIELD) and self.when is not None:
                continue
            if self._is_input(name):
                self.inputs[name] = self._find(key, name)
            elif name in ("value", "old") and self.when is None:
                raise AttributeProblem(key, f"{name} is available only in a rule with `when`")
        return found

    def _is_input(self, name: str) -> bool:
        return name in self.use or name not in OWN_NAMES or (name in _DATE_NAMES and self.is_known(name))

    def _domain_of(self, key: str, name: str) -> Domain | None:
        """Return None for a name that nothing declares."""
        if self._is_input(name):
            found = self._find(key, name) if "." in name or self.is_known(name) else None
        elif name in ("value", "old"):
            found = self.when
        else:
            return _OWN_DOMAINS.get(name)
        if found is None:
            return None
        is_declared = found in self.catalogue if isinstance(found, Path) else found.domain != ANYTHING
        return self.domain(found) if is_declared or name in WORDS else None

    def _parsed(self, key: str, text: str, names: Collection[str], domains: Mapping[str, Domain]) -> Expression:
        with attribute_errors(key):
            found = Expression(text, names, domains)
        for misfit in found.misfits:
            self.report(key, misfit)
        return found
