"""The support bundle: a gzipped tar of small texts that only its owner can read."""

from __future__ import annotations

import io
import json
import os
import tarfile
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from kvnode.data.system.redact import Redactor

FILE_MODE: Final = 0o600

_ABOUT_THIS: Final = """\
This bundle holds the findings of kv doctor and facts about the node and its machine. Secrets are replaced by ***. It
includes node names, addresses and the paths in reports, but no values from the tree. Nothing was sent anywhere.
"""


def write_bundle(file: Path, answer: Mapping[str, Any]) -> None:
    """Write the bundle.

    The node's data is already redacted but local data is not, so everything is redacted here. Raises OSError, or
    FileExistsError if the file exists.
    """
    fd = os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, FILE_MODE)
    with os.fdopen(fd, "wb") as raw, tarfile.open(fileobj=raw, mode="w:gz") as tar:
        for name, text in _members(answer):
            data = text.encode("utf-8", "replace")
            info = tarfile.TarInfo(f"{file.name.removesuffix('.tar.gz')}/{name}")
            info.size, info.mode, info.mtime = len(data), FILE_MODE, int(time.time())
            tar.addfile(info, io.BytesIO(data))


def _members(answer: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the name and content of each file: text unchanged, the log as JSON Lines, and the rest as JSON."""
    yield "README", _ABOUT_THIS
    for name, content in Redactor().data(answer).items():
        if name == "log":
            yield "log.jsonl", "".join(f"{json.dumps(line)}\n" for line in content)
        elif isinstance(content, str):
            yield f"{name}.txt", content
        else:
            yield f"{name}.json", f"{json.dumps(content, indent=2)}\n"
