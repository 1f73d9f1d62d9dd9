"""Finds the containers of ``compose/host``, so that the machine's own ``kv`` acts on them as the service admin does.

A link among the user's settings leads to their ``.env``.
"""

from __future__ import annotations

import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from kvnode.data.system.user_folders import COMPOSE_DIR, NODE_VARIABLE, containers_link
from kvnode.service.errors import USAGE, ServiceError

PROJECT_VARIABLE: Final = "KV_COMPOSE_PROJECT"
"""The folder of the Compose file. Only the machine's own ``kv`` knows it."""
PROFILES_VARIABLE: Final = "KV_COMPOSE_PROFILES"


SETTING: Final = r"""(?x) \s* (?:export\s+)? (?P<key>\w+) \s* [=:] [ \t]*
    (?: '(?P<literal>[^']*)' | "(?P<quoted>[^"]*)" | (?P<plain>.*?) ) \s* (?: (?<=\s)\#.* )?"""
_REFERENCE: Final = r"\$(?:(?P<dollar>\$)|(?P<bare>\w+)|\{(?P<braced>\w+)(?::?-(?P<default>[^}]*)|:?\?[^}]*)?\})"


def linked_variables(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that lead to the linked containers, if there are any. Raises ServiceError.

    None of them means anything to other programs, since editors and handlers inherit them.
    """
    link = containers_link(environ)
    if link is None:
        return {}
    file = link.parent / link.readlink()
    try:
        settings = read_settings(file.read_text(encoding="utf-8-sig", errors="surrogateescape"), environ)
    except OSError as error:
        way = f"point the link {link} to the .env of the containers, or remove it if they are gone"
        raise ServiceError(f"{file}: {error.strerror}; {way}", USAGE) from None
    return variables_of(file, settings)


def variables_of(file: Path, settings: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that lead to the containers of a ``.env`` with these settings. Raises ServiceError."""
    if not settings.get("KV_NAME") or not os.path.isabs(settings.get("KV_DIR", "")):
        raise ServiceError(f"{file} must set KV_NAME, and KV_DIR to an absolute path; see env.example", USAGE)
    return {
        COMPOSE_DIR: settings["KV_DIR"],
        NODE_VARIABLE: settings["KV_NAME"],
        PROFILES_VARIABLE: settings.get("COMPOSE_PROFILES", ""),
        PROJECT_VARIABLE: str(file.parent),
    }


def read_settings(text: str, environ: Mapping[str, str]) -> dict[str, str]:
    """Parse the one-line settings of a ``.env``. As in Compose, the environment overrides them."""
    settings: dict[str, str] = {}

    def expand(reference: re.Match[str]) -> str:
        if reference["dollar"]:
            return "$"
        name = reference["bare"] or reference["braced"]
        return environ.get(name, settings.get(name)) or reference["default"] or ""

    for line in text.splitlines():
        if setting := re.fullmatch(SETTING, line):
            value = setting["literal"]
            if value is None:
                value = re.sub(_REFERENCE, expand, setting["quoted"] or setting["plain"] or "")
            settings[setting["key"]] = environ.get(setting["key"], value)
    return settings
