"""The view of a partial replica (R8): what it must include, and how a store remembers it."""

from __future__ import annotations

from typing import Final

import msgspec

from .entry import plain
from .path import Path, Pattern, Wildcard
from .pattern_index import PatternIndex
from .tree import Tree

SYSTEM_PATTERNS: Final = ("@.nodes.#", "@.partial.#", "@.policy.#", "@.volatile.#", "@.history.#")
"""The patterns that the core itself reads. The rest of ``@`` would fill a slow line with agents' heartbeats."""
VIEW_META: Final = "view"
"""A store keeps its patterns under this name, as a list. Nil or absent means the whole tree."""
WHOLE_TREE: Final = msgspec.msgpack.encode(None)


class ViewFilter:
    """Selects the keys in a view without decoding them."""

    def __init__(self, view: tuple[Pattern, ...]) -> None:
        self._prefixes: Final = tuple(pattern.key for pattern in view)
        self._index: Final[PatternIndex[None]] = PatternIndex()
        for pattern in view:
            self._index.add(pattern, None)

    def __contains__(self, key: bytes) -> bool:
        return key.startswith(self._prefixes) and bool(self._index.of(key))

    def prints(self, tree: Tree, low: bytes, high: bytes) -> list[tuple[bytes, int]]:
        """Return those of :meth:`Tree.prints` that are in the view."""
        return [(key, print_) for key, print_ in tree.prints(low, high) if key in self]


def encode_view(view: tuple[Pattern, ...] | None) -> bytes:
    """Return the stored form of a view."""
    return WHOLE_TREE if view is None else msgspec.msgpack.encode(sorted({pattern.text for pattern in view}))


def may_be_wider(view: tuple[Pattern, ...] | None, stored: bytes) -> bool:
    """Return whether `view` may include paths that the stored view did not."""
    if stored == WHOLE_TREE:
        return False
    before = plain(stored)
    return view is None or not isinstance(before, list) or any(pattern.text not in before for pattern in view)


def holds_only(view: tuple[Pattern, ...]) -> str:
    """Return the message for a path outside the view."""
    texts = [pattern.text for pattern in view]
    return "this node holds only " + ", ".join([text for text in texts if not text.startswith("@.")] or texts)


def reaches(view: tuple[Pattern, ...], path: Path) -> bool:
    """Return whether the view includes anything at or below `path`."""
    return any(_reaches(pattern, path) for pattern in view)


def _reaches(pattern: Pattern, path: Path) -> bool:
    """Return whether the pattern matches anything at or below `path`."""
    for wanted, element in zip(pattern.elements, path, strict=False):
        if wanted is Wildcard.MANY:
            return True
        if wanted not in (Wildcard.ONE, element):
            return False
    return len(path) <= len(pattern.elements)
