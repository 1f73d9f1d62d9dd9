"""Code shared by all readers: options, the result, and conversion of text to paths and values."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any, Final

from kvnode.codec.values import pack
from kvnode.core.path import ROOT, Path, typed
from kvnode.data.importing.moat import Skipped
from kvnode.data.text import json_text
from kvnode.data.text.encodings import WINDOWS_1252, NotText, decode_export, encoding_of

TEMPORARY: Final = "it is temporary, and would never expire here"


@dataclass(frozen=True, slots=True)
class Options:
    """The command's options. None selects the format's default."""

    below: Path = ROOT
    separator: str | None = None
    text: bool = False
    depth: int | None = None
    decimal: str | None = None
    encoding: str | None = None


@dataclass(slots=True)
class Imported:
    """The values of a file, the entries that were skipped, and notes for the user."""

    options: Options
    values: dict[Path, Any] = field(default_factory=dict)
    skipped: list[Skipped] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    has_split: bool = False
    """True once a key has contained the separator."""

    @contextmanager
    def entry(self, name: str) -> Iterator[None]:
        """A ValueError in this block skips one entry instead of ending the import."""
        try:
            yield
        except ValueError as error:
            why = "it is not UTF-8 text" if isinstance(error, UnicodeError) else str(error)
            self.skipped.append(Skipped(name.encode(errors="replace").decode(), why))

    @contextmanager
    def records(self) -> Iterator[Callable[[str, str], None]]:
        """Yield a function that skips a malformed record. Raises ValueError if all records are malformed."""
        malformed: list[Skipped] = []
        yield lambda name, why: malformed.append(Skipped(name, why))
        if malformed and not (self.values or self.skipped):
            raise ValueError(": ".join(malformed[0]))
        self.skipped += malformed

    def path(self, elements: Iterable[Any]) -> Path:
        """Return the destination path of an entry. Raises ValueError."""
        path = self.options.below / Path(typed(one) if isinstance(one, str) else one for one in elements)
        if not path:
            raise ValueError("the root cannot hold a value; use --below")
        if path[0] == "@" and not self.options.below:
            raise ValueError("@ is reserved for the cluster's own settings; use --below")
        return path

    def add(self, elements: Iterable[Any], value: Any) -> None:
        """Add a value. The last one of a path wins. Raises ValueError."""
        path, packed = self.path(elements), pack(value)
        if path in self.values and pack(self.values[path]) != packed:
            self.skipped.append(Skipped(str(path), "replaced by a later entry with the same path"))
        self.values[path] = value

    def split(self, key: str, separator: str) -> list[str]:
        """Split a key into elements. Leading, trailing and doubled separators are ignored."""
        elements = key.split(self.options.separator or separator)
        self.has_split |= len(elements) > 1
        return [element for element in elements if element]

    def value(self, raw: str | bytes) -> Any:
        """Convert a stored string to a value: JSON if it is valid JSON, otherwise text, otherwise bytes."""
        try:
            if isinstance(raw, bytes):
                raw = raw.decode()
            return raw if self.options.text else json_text.load_one(raw)
        except (ValueError, RecursionError):
            return raw

    def decode(self, data: bytes, errors: str = "strict") -> str:
        """Decode a file to text with Unix line endings. Raises ValueError."""
        if data.startswith((b"PK\3\4", b"\xd0\xcf\x11\xe0", b"\x1f\x8b")):
            raise ValueError("this is a workbook or an archive; save it as text, or unpack it")
        encoding = self.options.encoding
        try:
            if encoding or errors != "strict":
                text = data.decode(encoding or encoding_of(data), errors)
            else:
                text = self._exported(data)
        except LookupError:
            raise ValueError(f"unknown encoding {encoding!r}") from None
        except UnicodeDecodeError as error:
            raise ValueError(f"byte {error.start + 1} is not {error.encoding} text; use --encoding") from None
        except NotText as error:
            raise ValueError(f"{error}, or use --encoding") from None
        return re.sub(r"\r\r\n|\r\n?", "\n", text.removeprefix("\ufeff").removesuffix("\x1a"))

    def _exported(self, data: bytes) -> str:
        text, encoding = decode_export(data)
        if encoding == WINDOWS_1252:
            if not data.decode(errors="ignore").isascii():
                raise NotText("only a part of it is UTF-8 text; save it as UTF-8")
            self.notes.append("read as Windows-1252; use --encoding if that is wrong")
        return text


def json_documents(text: str) -> list[Any]:
    """Parse the JSON values of a file. Raises ValueError."""
    try:
        return list(json_text.load_all(text))
    except json.JSONDecodeError as error:
        raise ValueError(f"line {error.lineno}: not JSON: {json_text.problem_of(error, error.colno)}") from None


def json_records(text: str) -> list[Any]:
    """Parse the records of a JSON array or of JSON Lines. Raises ValueError."""
    return [record for one in json_documents(text) for record in (one if isinstance(one, list) else [one])]
