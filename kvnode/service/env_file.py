"""Edits the text of a ``.env``. Comments, quotes, ``export`` and line endings stay as people have typed them. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from kvnode.service.containers import SETTING, read_settings
from kvnode.service.errors import USAGE, ServiceError

PROFILES: Final = "COMPOSE_PROFILES"
_PLAIN: Final = r"[\w/.:,+@-]*"
_FORMS: Final = ("literal", "quoted", "plain")
_BOM: Final = "\ufeff"


def settings_of(text: str, environ: dict[str, str]) -> dict[str, str]:
    """Parse the text. `environ` fills in references, but does not override a setting."""
    text = text.removeprefix(_BOM)
    own = read_settings(text, {})
    return read_settings(text, {name: value for name, value in environ.items() if name not in own})


def with_setting(text: str, key: str, value: str) -> str:
    """Give a setting a value, which Compose then takes literally. Raises ServiceError."""
    if re.search(r"""["'$\\\r\n]""", value):
        raise ServiceError(f"{key} in .env cannot be {value!r}; avoid quotes, dollar signs and backslashes", USAGE)
    needs_quotes = not re.fullmatch(_PLAIN, value)
    return _edited(text, key, lambda _old, is_quoted: f'"{value}"' if needs_quotes and not is_quoted else value)


def with_item(text: str, key: str, item: str, separator: str = ",") -> str:
    """Append an item to the list in a setting."""

    def appended(old: str, _is_quoted: bool) -> str:
        items = old.rstrip(f"{separator} ")
        return f"{items}{separator}{item}" if items else item

    return _edited(text, key, appended)


def without_profile(text: str, profile: str) -> str:
    """Remove a profile from the list of profiles."""

    def others(old: str, _is_quoted: bool) -> str:
        return ",".join(item for item in old.split(",") if item.strip() != profile).strip()

    return _edited(text, PROFILES, others)


def _edited(text: str, key: str, change: Callable[[str, bool], str]) -> str:
    """Change the value in the last line that sets a key, or add such a line. `change` learns if it is in quotes."""
    if text.startswith(_BOM):
        return _BOM + _edited(text[1:], key, change)
    lines = text.splitlines(keepends=True)
    for number, line in reversed(list(enumerate(lines))):
        setting = re.fullmatch(SETTING, line.rstrip("\r\n"))
        if setting is None or setting["key"] != key:
            continue
        form = next(form for form in _FORMS if setting[form] is not None)
        start, end = setting.span(form)
        value = change(setting[form], form != "plain")
        rest = line[end:]
        if form == "plain" and rest.lstrip().startswith("#"):
            value = value or '""'  # or else Compose would take the comment for the value
            rest = rest if rest[0].isspace() else f" {rest}"
        lines[number] = f"{line[:start]}{value}{rest}"
        return "".join(lines)
    newline = "\r\n" if "\r\n" in text else "\n"
    if text and not text.endswith("\n"):
        text += newline
    return f"{text}{key}={change('', False)}{newline}"
