"""The files that go onto a board."""

from __future__ import annotations

import hashlib
import json
import re
import subprocess
import tempfile
from collections.abc import Mapping
from functools import lru_cache
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final

import kvsat
from kvagents.framework import Failed
from kvagents.satellite.compact import compact

SOURCE: Final = Path(kvsat.__file__).parent
LOADER: Final = "kvsat/board/boot"
INTERNAL: Final = ("kvsat/wire/", "kvsat/board/")
"""Modules that custom drivers do not call."""
ROM_NAMES: Final = (
    *("acos", "acosh", "asin", "asinh", "atan", "atan2", "atanh", "ceil", "copysign", "cos", "cosh", "erf", "erfc"),
    *("exp", "expm1", "fabs", "fmod", "frexp", "isfinite", "isinf", "isnan", "ldexp", "lgamma", "log10", "log2"),
    *("modf", "radians", "sin", "sinh", "sqrt", "tan", "tanh", "trunc"),
)
"""Names from MicroPython's `math` module."""
MAX_DRIVER_BYTES: Final = 32 * 1024
MAIN: Final = b"import kvboot, machine\nkvboot.main(machine)\n"


def version(data: bytes) -> str:
    """The short hash by which a board names its manifest or its configuration."""
    return hashlib.sha256(data).hexdigest()[:12]


@lru_cache(128)
def module(name: str, source: bytes, compiled: bool) -> tuple[str, bytes]:
    """A module's file name and content. It stays source code on hosts that lack mpy-cross."""
    if not compiled or find_spec("mpy_cross") is None:
        return f"{name}.py", source
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "in.py").write_bytes(source)
        command = [import_module("mpy_cross").mpy_cross, "-s", name.rpartition("/")[2], "in.py"]
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=60, check=False)
        if done.returncode:
            raise Failed("firmware", f"cannot compile {name}.py: {' '.join(done.stderr.split(',', 1)[-1].split())}")
        return f"{name}.mpy", Path(folder, "in.mpy").read_bytes()


@lru_cache(2)
def _sources(compacted: bool) -> dict[str, bytes]:
    texts = {
        str(file.relative_to(SOURCE.parent).with_suffix("")): file.read_text("utf-8")
        for file in SOURCE.rglob("*.py")
        if file.stem != "half_duplex"
    }
    return {name: text.encode() for name, text in (compact(texts, INTERNAL, ROM_NAMES) if compacted else texts).items()}


def firmware(drivers: Mapping[str, str], *, compiled: bool) -> dict[str, bytes]:
    """The content of a firmware folder. `drivers` holds the source of custom drivers by module name."""
    sources = {name: source for name, source in _sources(compiled).items() if name != LOADER}
    for name, text in drivers.items():
        if not re.fullmatch(r"[a-z][a-z0-9_]{0,23}", name):
            raise Failed("firmware", f"{name!r}: name a driver with up to 24 lower-case letters, digits or underscores")
        if name == "rule" or f"kvsat/drivers/{name}" in sources:
            raise Failed("firmware", f"{name} is built in; give your driver another name")
        sources[f"kvsat/drivers/{name}"] = text.encode()
    files = dict(module(name, source, compiled) for name, source in sorted(sources.items()))
    listing = "".join(f"{name} {version(data)}\n" for name, data in files.items())
    return {**files, "manifest": listing.encode()}


def installation(identity: Mapping[str, Any], *, compiled: bool) -> dict[str, bytes]:
    """All files of a new board. main.py is last, so that an interrupted installation never starts."""
    files = {f"a/{name}": data for name, data in firmware({}, compiled=compiled).items()}
    files.update([module("kvboot", _sources(compiled)[LOADER], compiled)])
    state = {"version": "aa", "crashes": 0, "exit": ["install", False]}
    files |= {
        "identity.json": json.dumps(identity, ensure_ascii=False).encode(),
        "state.json": json.dumps(state).encode(),
    }
    return {**files, "config.a": b"[0,0]\n", "main.py": MAIN}
