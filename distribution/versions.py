"""The version of a release, and its spelling in each format, so that a candidate sorts before its final release."""

from __future__ import annotations

import math
import re
from collections.abc import Iterable
from typing import Final

_NUMBER: Final = "(0|[1-9][0-9]*)"
_VERSION: Final = re.compile(rf"{_NUMBER}\.{_NUMBER}\.{_NUMBER}(rc[1-9][0-9]*)?")


def is_version(text: str) -> bool:
    """Return True for a version such as 1.2.3 or 1.2.3rc1."""
    return _VERSION.fullmatch(text) is not None


def is_candidate(version: str) -> bool:
    """Return True for a release candidate."""
    return "rc" in version


def sort_key(version: str) -> tuple[float, ...]:
    """Return a key that puts older versions first."""
    final, _, candidate = version.partition("rc")
    return (*map(int, final.split(".")), int(candidate) if candidate else math.inf)


def tagged_versions(tags: Iterable[str]) -> list[str]:
    """Return the versions among git tags."""
    return list(filter(is_version, (tag.removeprefix("v") for tag in tags)))


def is_latest(version: str, released: Iterable[str]) -> bool:
    """Return True if new users should get this version: it is final, and no final release is higher."""
    finals = [other for other in (version, *released) if not is_candidate(other)]
    return version == max(finals, key=sort_key, default=None)


def debian_version(version: str) -> str:
    """Spell a version for dpkg, where only a tilde sorts before the end."""
    return version.replace("rc", "~rc")


def image_tag(version: str) -> str:
    """Spell a version as Semantic Versioning does. Home Assistant takes an app's version as the tag of its image."""
    return version.replace("rc", "-rc.")
