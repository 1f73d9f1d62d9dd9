"""Reads a text such as ``050`` as a number at a path whose type, from ``kv type``, takes only the number."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from kvnode.core.path import Path
from kvnode.data.text.scalars import is_zero_padded, unpadded

if TYPE_CHECKING:
    from kvnode.cli.connecting.session import CommandSession
    from kvnode.model.value_types import TypeIndex


class TypedNumbers:
    """The node's types, which are fetched for the first zero-padded value."""

    def __init__(self, link: CommandSession) -> None:
        self._link: Final = link
        self._types: TypeIndex | None = None

    async def fitted(self, path: Path, value: Any) -> Any:
        """Return the number that `value` spells if only that fits the types of `path`, or else `value` itself."""
        if not is_zero_padded(value):
            return value
        if self._types is None:
            self._types = await self._fetch_types()
        if self._types.accepts(path, value):
            return value
        number = unpadded(value)
        return number if self._types.accepts(path, number) else value

    async def _fetch_types(self) -> TypeIndex:
        from kvnode.client import Refused
        from kvnode.model.points import TYPES
        from kvnode.model.value_types import TypeIndex

        types = TypeIndex()
        with suppress(Refused), self._link.limit():
            async with self._link.client.tree(TYPES) as readings:
                async for reading in readings:
                    types.put(reading.path, [reading.value])
        return types
