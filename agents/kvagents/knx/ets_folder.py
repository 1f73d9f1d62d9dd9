"""Packs an unzipped ETS project again, because xknxproject reads only archives.

A ``.knxproj`` is a ZIP archive. None of its files is enough by itself:

=======================  ====================================================================
``knx_master.xml``       the types and functions that KNX defines
``P-XXXX/project.xml``   the style of the group addresses; ``Project.xml`` in ETS 4
``P-XXXX/0.xml``         the group addresses, rooms and devices
``P-XXXX.zip``           takes the place of the folder ``P-XXXX`` if the project has a password
``M-XXXX/``              a maker's products, whose objects tell a command from a status
=======================  ====================================================================
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path as FilePath
from tempfile import TemporaryDirectory
from typing import Final
from zipfile import ZIP_DEFLATED, ZipFile

MAX_UNZIPPED_BYTES: Final = 4 << 30
_HEAD_BYTES: Final = 1024
_MASTER: Final = "knx_master.xml"
_PROJECT: Final = re.compile(r"(P-[0-9A-F]{4})(?:\.zip)?")
_SUBFOLDER: Final = re.compile(r"[MP]-[0-9A-F]{4}")
_PROJECT_XML: Final = re.compile(rb"[^<\w]*(?:<\?xml[^>]*>\s*)?<KNX\s")
_MAKER_OF_DEVICE: Final = re.compile(rb'ProductRefId="(M-[0-9A-F]{4})')
_ADVICE: Final = "give the .knxproj file itself, or export the group addresses in ETS as XML"


class UnusableFolder(Exception):
    """An unzipped project cannot be packed again. The message is one line."""


def is_unzipped(path: FilePath) -> bool:
    """Return True for a folder, and for a file from inside a project. Raises OSError."""
    if path.is_dir() or _PROJECT.fullmatch(path.name):
        return True
    if not path.is_file():
        return False
    with path.open("rb") as file:
        head = file.read(_HEAD_BYTES)
    return _PROJECT_XML.match(head.replace(b"\0", b"")) is not None  # in UTF-16 too


@contextmanager
def zipped_again(path: FilePath) -> Iterator[FilePath]:
    """Provide a temporary archive of the project that `path` is, or is a part of. Raises UnusableFolder, OSError."""
    path = path.resolve()
    top = _top_folder(path)
    project_id = _project_id(top, path)
    files = [top / _MASTER, *_project_files(top, project_id), *top.glob("M-*/*.xml")]
    if sum(file.stat().st_size for file in files) > MAX_UNZIPPED_BYTES:
        raise UnusableFolder(f"the unzipped project is larger than {MAX_UNZIPPED_BYTES >> 30} GiB; {_ADVICE}")
    with TemporaryDirectory(prefix="kv-ets-") as scratch:
        archive_path = FilePath(scratch, "project.knxproj")
        with ZipFile(archive_path, "w", ZIP_DEFLATED, compresslevel=1, strict_timestamps=False) as archive:
            archive.writestr(f"{project_id}.signature", "")  # only its name is read
            for file in files:
                archive.write(file, file.relative_to(top))
        yield archive_path


def _top_folder(path: FilePath) -> FilePath:
    """Return the folder that the archive was unzipped into."""
    folder = path if path.is_dir() else path.parent
    if _SUBFOLDER.fullmatch(folder.name):
        top = folder.parent
    elif path.is_dir() or path.name == _MASTER or _PROJECT.fullmatch(path.name):
        top = folder
    else:
        raise UnusableFolder(f"it is one file from inside an ETS project, without the others; {_ADVICE}")
    if (top / _MASTER).is_file():
        return top
    if path == top:
        raise UnusableFolder(f"it is a folder, and not an unzipped ETS project, which has a {_MASTER}; {_ADVICE}")
    raise _lacks(_MASTER)


def _project_id(top: FilePath, path: FilePath) -> str:
    """Return the project that `path` lies in, or else the only one in the folder."""
    for name in path.relative_to(top).parts:
        if named := _PROJECT.fullmatch(name):
            return named[1]
    matches = [_PROJECT.fullmatch(child.name) for child in top.iterdir()]
    project_ids = sorted({match[1] for match in matches if match})
    if not project_ids:
        raise _lacks("the folder P-XXXX with the group addresses")
    if len(project_ids) > 1:
        raise UnusableFolder(f"several ETS projects are unzipped here; give one of {', '.join(project_ids)}")
    return project_ids[0]


def _project_files(top: FilePath, project_id: str) -> list[FilePath]:
    """Return the project's own files, after checking that the products of its devices are there too."""
    installation = top / project_id / "0.xml"
    protected = top / f"{project_id}.zip"
    if not installation.is_file():
        if protected.is_file():
            return [protected]
        raise _lacks(f"{project_id}/0.xml")
    descriptions = list(installation.parent.glob("[Pp]roject.xml"))
    if not descriptions:
        raise _lacks(f"{project_id}/project.xml")
    for maker in sorted(set(_MAKER_OF_DEVICE.findall(installation.read_bytes()))):
        if not (top / maker.decode() / "Hardware.xml").is_file():
            raise _lacks(f"{maker.decode()}/Hardware.xml")
    return [installation, *descriptions]


def _lacks(missing: str) -> UnusableFolder:
    return UnusableFolder(f"it is a part of an unzipped ETS project, which lacks {missing}; {_ADVICE}")
