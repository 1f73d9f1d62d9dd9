"""The fixtures of released versions, see tests/fixtures/releases/README.md."""

from __future__ import annotations

import re
import shutil
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from distribution.commands import newest_changes
from distribution.versions import is_version, sort_key
from tests.support.history import ROOT, built_wheel

RELEASES: Final = Path(__file__).parents[1] / "fixtures" / "releases"
VERSIONS: Final = sorted(filter(is_version, (folder.name for folder in RELEASES.iterdir())), key=sort_key)
LAST_RELEASE: Final = VERSIONS[-1]
"""The release whose processes run beside today's, and whose manual still holds."""
COMMITS: Final[dict[str, str]] = dict(
    re.findall(r"^\| (\d\S+) \| (\w{40}) \|", (RELEASES / "README.md").read_text(encoding="utf-8"), re.MULTILINE)
)
"""The commit of each release. A clone may lack the tags."""


@dataclass(frozen=True, slots=True)
class Frame:
    """One recorded frame: which connection (0: none), from whom, the message's name then, and its payload."""

    connection: int
    way: str
    name: str
    payload: bytes


def upcoming_version() -> str:
    """Return the version that the changelog announces, or a later one. Until then, this tree has that of the last."""
    heading, _ = newest_changes(ROOT)
    version, _, date = heading.partition(", ")
    return version if date == "not released yet" else "99.0.0rc1"


def unpacked(version: str, folder: Path) -> Path:
    """The release below `folder`, ready to be first on the path. The test needs ``git:history``."""
    place = folder / f"kvnode-{version}"
    with zipfile.ZipFile(built_wheel(COMMITS[version])) as archive:
        archive.extractall(place)
    return place


def environment_of(place: Path) -> dict[str, str]:
    """For processes that shall run the unpacked release: not this tree, though it may be the working folder."""
    return {"PYTHONPATH": str(place), "PYTHONSAFEPATH": "1"}


def copied_store(version: str, folder: Path, name: str = "store") -> Path:
    """A copy of a recorded store's directory, for someone to write to."""
    place = folder / name
    shutil.copytree(RELEASES / version / name, place)
    return place


def frames(version: str, file: str) -> Iterator[Frame]:
    """The recorded frames of ``peer.frames`` or ``client.frames``."""
    connection = 0
    for line in (RELEASES / version / file).read_text(encoding="utf-8").splitlines():
        if line.startswith("# connection "):
            connection = int(line.split()[-1])
        elif line.startswith("# not recorded"):
            connection = 0
        elif line and not line.startswith("#"):
            way, name, data = line.split()
            yield Frame(connection, way, name, bytes.fromhex(data))
