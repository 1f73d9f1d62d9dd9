"""Parameters whose text a function parses."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import asyncclick as click


class ParsedParam(click.ParamType[Any]):
    """The type of a parameter whose text `parse` converts, or refuses with a ValueError that gives the reason."""

    def __init__(self, name: str, parse: Callable[[str], Any]) -> None:
        self.name = name
        self._parse: Final = parse

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Parse text. Anything else is a default, or has been converted already."""
        try:
            return self._parse(value) if isinstance(value, str) else value
        except ValueError as error:
            self.fail(str(error), param, ctx)
