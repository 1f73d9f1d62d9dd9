"""Finds the names in attributes that match nothing. Pure.

A path may be named before it has a value, so it is reported only if it looks like a typo.

``x-names`` in a schema says what an attribute names; ``schema/README.md`` lists the sorts.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from difflib import get_close_matches
from functools import cached_property
from string import digits
from typing import Any, Final

from kvagents.framework.planning.convert import AttributeProblem
from kvagents.framework.planning.time_attributes import read_place
from kvnode.core.path import Element, Path, PathError, Pattern, Wildcard
from kvnode.data.text.host_port import names_host
from kvnode.data.text.spelling import did_you_mean
from kvnode.data.text.wildcards import star_advice
from kvnode.model.channels import DEFAULT_EVENTS

NAMES: Final = "x-names"
PATH_SORTS: Final = ("value", "target", "pattern", "devices")
_ANY_HOST: Final = ("any", "each")
_TYPO_SIMILARITY: Final = 0.75
_MOST_COMPARISONS: Final = 200_000
"""The search for typos ends after this many comparisons of two elements."""

_Elements = tuple[Element, ...]


def names_in(value: Any, rule: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the sort and the text of each name in the value of an attribute."""
    if isinstance(value, list):
        for item in value:
            yield from names_in(item, rule if NAMES in rule else rule.get("items", {}))
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from names_in(item, rule if NAMES in rule else rule.get("properties", {}).get(key, {}))
    elif NAMES in rule and isinstance(value, (str, Path)):
        yield rule[NAMES], str(value)


def _zone_mismatch(name: str) -> str:
    try:
        read_place({"zone": name})
    except AttributeProblem as error:
        return str(error)
    return ""


def _dest_mismatch(text: str) -> str:
    if text.endswith((".#", ".*")):
        return f"this takes one path, not a pattern; did you mean {text[:-2]}?"
    if "/" in text and "." not in text:
        return f"the elements of a path are separated by dots; did you mean {text.strip('/').replace('/', '.')}?"
    return ""


def _topics_mismatch(text: str) -> str:
    return f"* in {text} is not a wildcard: + matches one level, and # the rest" if "*" in text else ""


def _topic_mismatch(text: str) -> str:
    return f"* in {text} is not a wildcard; name one topic" if "*" in text.split("/") else ""


def _field_mismatch(text: str) -> str:
    if text.startswith(("{{", "$.", "value_json.")):
        return f"{text} is not a field; write only its keys, as in meters.0.power"
    return ""


def _events_mismatch(text: str) -> str:
    start = ".".join(text.split(".")[: len(DEFAULT_EVENTS)])
    usual = str(DEFAULT_EVENTS)
    if not start.startswith(usual) and get_close_matches(start, [usual], cutoff=0.9):
        return f"messages go to {usual}, not to {start}"
    return star_advice(text)


_BY_SPELLING: Final[Mapping[str, Callable[[str], str]]] = {
    "zone": _zone_mismatch,
    "dest": _dest_mismatch,
    "topics": _topics_mismatch,
    "topic": _topic_mismatch,
    "field": _field_mismatch,
    "events": _events_mismatch,
}
"""The sorts of names that are checked without a look at the house."""


@dataclass
class KnownNames:
    """The things that an attribute may name. While there are no `values` or no `hosts`, any such name passes."""

    values: Collection[Path] = ()
    open_subtrees: Collection[Path] = ()
    """The subtrees in which agents may yet create values."""
    hosts: Collection[str] = ()
    find_devices: Callable[[], Collection[Path]] = tuple
    job_hosts: Collection[str] = ()
    """Those of the hosts that have a job agent, if that is known."""
    _comparisons_left: int = _MOST_COMPARISONS

    def mismatch(self, sort: str, text: str) -> str:
        """Say why a name seems to be wrong, or return an empty text."""
        if sort in _BY_SPELLING:
            return _BY_SPELLING[sort](text)
        if sort in ("node", "host"):
            return self._host_mismatch(sort, text)
        if sort in ("pattern", "devices") and (advice := star_advice(text)):
            return advice
        if not self.values:
            return ""
        try:
            if sort == "devices" and any(map(Pattern(text).matches, self.find_devices())):
                return ""
            if sort in ("pattern", "devices"):
                return self._pattern_mismatch(Pattern(text))
            return self._path_mismatch(Path.parse(text))
        except PathError:  # the plan reports it
            return ""

    def _host_mismatch(self, sort: str, name: str) -> str:
        if not self.hosts:
            return ""
        if sort == "node" and name in self.hosts:
            return ""
        if sort == "host":
            if any(names_host(name, host) for host in (*_ANY_HOST, *(self.job_hosts or self.hosts))):
                return ""
            if any(names_host(name, host) for host in self.hosts):
                return f"{name} has no job agent, so the job does not run"
        hint = did_you_mean(name, self.hosts) or f"; known are {', '.join(sorted(self.hosts))}"
        return f"there is no {sort} {name}{hint}"

    def _path_mismatch(self, path: Path) -> str:
        if path in self._children:
            return ""
        if advice := _dest_mismatch(str(path)):
            return advice
        hint = self._hint(path)
        return f"nothing provides {path}{hint}" if hint else ""

    def _pattern_mismatch(self, pattern: Pattern) -> str:
        if any(map(pattern.matches, self.values)):
            return ""
        if pattern.is_exact and self._children.get(pattern.prefix):
            return f"no value matches {pattern.text}; for the values below it, write {pattern.text}.#"
        if "/" in pattern.text and "." not in pattern.text:
            return _dest_mismatch(pattern.text)
        hint = self._hint(pattern.prefix) or self._hint(pattern.elements)
        return f"no value matches {pattern.text}{hint}" if hint else ""

    def _hint(self, elements: Sequence[Element | Wildcard]) -> str:
        """Suggest a known path that differs only in its spelling, or by a first element that was left out."""
        literals = [element for element in elements if not isinstance(element, Wildcard)]
        meant = next(self._similar((), elements), None)
        if meant is not None:
            return "" if set(literals) <= set(meant) else f"; did you mean {Path(meant)}?"
        for top in sorted(self._children[()], key=str):
            if (top, *literals) in self._children:
                return f"; did you mean {Path((top, *literals))}?"
        return ""

    def _similar(self, start: _Elements, rest: Sequence[Element | Wildcard]) -> Iterator[_Elements]:
        """Yield the known paths that go on from `start` with elements like these. A wildcard stands for one."""
        if all(isinstance(element, Wildcard) for element in rest):
            yield start
            return
        for child in self._spellings(rest[0], self._children[start]):
            yield from self._similar((*start, child), rest[1:])

    def _spellings(self, element: Element | Wildcard, known: Collection[Element]) -> Sequence[Element]:
        """Return the `known` elements that may be meant, the likeliest first."""
        if not isinstance(element, Wildcard) and element in known:
            return [element]
        self._comparisons_left -= len(known)
        if self._comparisons_left < 0:
            return []
        if isinstance(element, Wildcard):
            return sorted(known, key=str)
        stem = str(element).rstrip(digits)  # lamp2 is not a typo for lamp1
        by_text = {str(name).lower(): name for name in known if str(name).rstrip(digits) != stem}
        return [by_text[text] for text in get_close_matches(str(element).lower(), by_text, cutoff=_TYPO_SIMILARITY)]

    @cached_property
    def _children(self) -> Mapping[tuple[Element, ...], Collection[Element]]:
        """The elements directly below each known path, and below each path above one."""
        children: dict[tuple[Element, ...], set[Element]] = {(): set()}
        for path in (*self.values, *self.open_subtrees):
            children.setdefault(path, set())
            for depth, element in enumerate(path):
                children.setdefault(path[:depth], set()).add(element)
        return children
