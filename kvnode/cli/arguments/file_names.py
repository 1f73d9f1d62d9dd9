"""Refuses to write a file under a name that promises another format, such as CSV in ``meter.xlsx``."""

from __future__ import annotations

from os import PathLike
from pathlib import Path
from typing import Final

from kvnode.cli.errors import usage

_TEXTS: Final = {
    "CSV": (".csv",),
    "tab-separated text": (".tsv",),
    "JSON": (".json",),
    "JSON lines": (".jsonl", ".ndjson"),
    "line protocol": (".lp", ".line"),
    "YAML": (".yaml", ".yml"),
    "TOML": (".toml",),
    "XML": (".xml",),
    "HTML": (".html", ".htm"),
    "SVG": (".svg",),
    "SQL": (".sql",),
    "Graphviz source": (".dot", ".gv"),
    "rich text": (".rtf",),
    "a database": (".db",),  # also the usual ending of a DNS zone
}
_BINARIES: Final = {
    "a spreadsheet": (".xlsx", ".xls", ".xlsm", ".xlsb", ".ods", ".numbers"),
    "a document": (".pdf", ".docx", ".doc", ".odt"),
    "a picture": (".png", ".jpg", ".jpeg", ".gif", ".webp", ".bmp"),
    "a table in binary form": (".parquet", ".feather", ".arrow", ".h5"),
    "an SQLite database": (".sqlite", ".sqlite3"),
    "a tar archive": (".tar",),
    "a gzip archive": (".tar.gz", ".tgz", ".gz"),
    "another kind of archive": (".zip", ".7z", ".rar", ".bz2", ".xz", ".zst", ".lz4", ".tbz2", ".txz"),
}
_FORMATS: Final = _TEXTS | _BINARIES
_PROMISES: Final = {suffix: form for form, suffixes in _FORMATS.items() for suffix in suffixes}

ANY_TEXT: Final = "text"
"""Text of a format that the command does not know."""
FOLDER: Final = "a folder"
_ALSO_VALID_AS: Final = {
    ANY_TEXT: tuple(_TEXTS),
    FOLDER: ("a database",),
    "JSON": ("YAML",),
    "an SQLite database": ("a database",),
}


def promised(name: str | PathLike[str]) -> str | None:
    """Return the format that a name promises, if any."""
    return _PROMISES.get(Path(name).suffix.lower())


def check_file_name(name: str | PathLike[str], written: str) -> None:
    """Raise CliError if a name promises anything but the format `written`. An unknown ending promises nothing."""
    form = promised(name)
    if form in (None, written, *_ALSO_VALID_AS.get(written, ())):
        return
    if written == FOLDER and Path(name).is_dir():
        return
    advice = f"end it in {_FORMATS[written][0]}" if written in _FORMATS else "choose another ending"
    raise usage(f"{name}: this name promises {form}, but the command writes {written}; {advice}")
