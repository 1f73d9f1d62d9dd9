"""The version of this kvnode installation."""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from typing import Final

UNKNOWN = "unknown (not installed)"
_FOLDER: Final = re.compile(r"kvnode-(.+)\.dist-info")


@cache
def installed_version() -> str:
    """Return the installed package's version, or :data:`UNKNOWN` when running from an uninstalled tree."""
    if found := next(_named(), None):
        return found
    from importlib.metadata import PackageNotFoundError, version

    try:
        return version("kvnode")
    except PackageNotFoundError:
        return UNKNOWN


def version_on_disk() -> str:
    """Return the version that a program would run if it started now. After an upgrade, it is not this one's."""
    return next(_named(), None) or installed_version()


def installed_at() -> int:
    """Return when kvnode was installed, or 0. This tells two builds of one version apart."""
    return next((int(os.stat(folder).st_mtime) for folder, _ in _installations()), 0)


def _named() -> Iterator[str]:
    return (version for _, version in _installations())


def _installations() -> Iterator[tuple[str, str]]:
    """Yield the folders that installers create, each with the version in its name.

    importlib.metadata uses the same folders, but importing it takes a tenth of a command's time budget.
    """
    for place in sys.path:
        with suppress(OSError):
            for name in os.listdir(place or os.curdir):
                if match := _FOLDER.fullmatch(name):
                    yield os.path.join(place, name), match[1]


def is_compiled() -> bool:
    """Return False. There is no compiled build, but the status and ``kv version`` keep the field."""
    return False


def software() -> str:
    """Return the version for display."""
    return installed_version()
