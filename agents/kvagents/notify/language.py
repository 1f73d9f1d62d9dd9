"""Puts kvnode's own messages into the household's language. The texts are those of the pages."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from importlib.resources import files
from typing import Final

from kvnode.client import Client, KvError
from kvnode.client.house import house_locale
from kvnode.model.locale import Locale

_PAIR: Final = re.compile(r'"([^"]+)":\s+"([^"]+)"')


@cache
def _german() -> Mapping[str, str]:
    parts = files("kvagents").joinpath("web/static/german").iterdir()
    return dict(pair for part in parts for pair in _PAIR.findall(part.read_text(encoding="utf-8")))


@dataclass(frozen=True, slots=True)
class Language:
    """The words and the clock of a household."""

    locale: Locale = field(default_factory=Locale)

    def template(self, english: str) -> str:
        """Translate a text, and leave its gaps open. An unknown one stays as it is."""
        return _german().get(english, english) if self.locale.language == "de" else english

    def text(self, english: str, **gaps: object) -> str:
        """Translate a text, and fill in its gaps."""
        return self.template(english).format(**gaps)


async def read_language(kv: Client, known: Language) -> Language:
    """Return the household's language, or the `known` one while the node is away."""
    if kv.is_connected:
        with suppress(KvError):
            return Language(await house_locale(kv) or Locale())
    return known
