"""Finds the path in the tree for each entity."""

from __future__ import annotations

import keyword
import re
import unicodedata
from collections.abc import Iterable, Mapping
from typing import Any, Final

from kvagents.framework.errors import shown
from kvagents.framework.planning.expression import FUNCTIONS
from kvagents.rules.home_assistant.syntax import Unsupported, listed, literal
from kvagents.rules.language import OWN_NAMES
from kvnode.core.path import Path

HOME: Final = Path(("home",))
_ENTITY: Final = re.compile(r"[a-z_]+\.[a-z0-9_]+")


def slug(text: str) -> str:
    """Lower case words, joined by underscores."""
    return re.sub(r"[\W_]+", "_", unicodedata.normalize("NFKC", text).lower()).strip("_")


def entity_ids(value: Any) -> list[str]:
    """One or more entity ids, given as a list or separated by commas."""
    found = [part.strip().lower() for one in listed(value) for part in str(literal(one)).split(",")]
    if not found or not all(map(_ENTITY.fullmatch, found)):
        raise Unsupported(f"expected an entity id such as light.hall, not {shown(value)}")
    return found


class Entities:
    """Maps entities to paths. An attribute is written ``light.hall.brightness``.

    An entity gets the path that is `given` for it, or else the only `known` path that ends like its name, or else
    ``home.DOMAIN.NAME``.
    """

    def __init__(self, given: Mapping[str, Path], known: Iterable[Path] = ()) -> None:
        self.given: Final = given
        self.paths: Final[dict[str, Path]] = {}
        """The entities that have been looked up."""
        self.names: Final[dict[str, Path]] = {}
        """The names that expressions use for them."""
        self._endings: Final[dict[str, list[Path]]] = {}
        self._matched: Final[set[Path]] = set(given.values())
        for path in known:
            for start in range(len(path)):
                self._endings.setdefault(slug("_".join(map(str, path[start:]))), []).append(path)

    def path(self, entity: str) -> Path:
        """Return the path of an entity."""
        if entity not in self.paths:
            self.paths[entity] = self.given.get(entity) or self._match(entity) or HOME / tuple(entity.split("."))
        return self.paths[entity]

    def name(self, entity: str) -> str:
        """Return the name that expressions use for an entity."""
        path, name = self.path(entity), slug(entity.partition(".")[2])
        if not name.isidentifier() or keyword.iskeyword(name) or name in (*OWN_NAMES, *FUNCTIONS):
            name = slug(entity)
        while self.names.setdefault(name, path) != path:
            name = f"{entity.partition('.')[0]}_{name}"
        return name

    def _match(self, entity: str) -> Path | None:
        found = self._endings.get(slug(entity.partition(".")[2]), [])
        if len(found) != 1 or found[0] in self._matched:
            return None
        self._matched.add(found[0])
        return found[0]
