"""One MoaT agent's entries, and the result of converting them."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from kvnode.core.path import Path
from kvnode.data.importing.moat import Skipped

Key = tuple[Any, ...]
Attributes = dict[str, Any]


@dataclass(slots=True)
class Conversion:
    """`old` has the maps below `prefix`. `tree` is the whole state, for attributes that refer to a value."""

    kind: str
    prefix: Path
    old: dict[Key, Attributes]
    tree: Mapping[Path, Any]
    new: dict[Path, Attributes] = field(default_factory=dict)
    origins: dict[Path, Key] = field(default_factory=dict)
    failed: list[Skipped] = field(default_factory=list)
    notes: list[Skipped] = field(default_factory=list)

    @contextmanager
    def entry(self, key: Key) -> Iterator[None]:
        """MoaT does not validate its entries, so report a malformed one and carry on."""
        try:
            yield
        except KeyError as error:
            self.fail(key, f"{error} is missing")
        except ValueError as error:
            self.fail(key, str(error))
        except (TypeError, AttributeError, IndexError) as error:
            self.fail(key, f"an attribute has the wrong type ({error})")

    def fail(self, key: Key, why: str) -> None:
        """Report an entry that is not converted."""
        self.failed.append(Skipped(str(self.prefix / key), why))

    def note(self, key: Key, text: str) -> None:
        """Report a difference in behaviour."""
        self.notes.append(Skipped(str(self.prefix / key), text))

    def inherited(self, key: Key) -> Attributes:
        """An entry's attributes with those of its parents. `enabled` is False if any of them is not present."""
        chain = [self.old.get(key[:size], {}) for size in range(len(key) + 1)]
        enabled = None if all(one.get("present", True) for one in chain) else False
        return {name: value for one in chain for name, value in one.items()} | {"enabled": enabled}

    def put(self, key: Key, elements: Key, **attributes: Any) -> None:
        """Add an entry that `key` converts to. Attributes that are None are left out."""
        path = Path(elements)
        if self.origins.setdefault(path, key) != key:
            raise ValueError(f"{path} is already taken by {self.prefix / self.origins[path]}")
        self.new[path] = {name: value for name, value in attributes.items() if value is not None}
