"""Advice on installing the libraries of an extra."""

from __future__ import annotations

import re
import shlex
import sys
from importlib.util import find_spec


def install_command(*extras: str) -> str:
    """Return a shell command that installs the libraries of these extras for the running interpreter.

    It names the libraries, because no package index has kvnode, and the interpreter, because the pip on the path often
    belongs to another one. The environments of uv and pipx have no pip of their own.
    """
    import shutil

    if find_spec("pip") is not None:
        installer = [sys.executable, "-m", "pip", "install"]
    elif shutil.which("uv") is not None:
        installer = ["uv", "pip", "install", "--python", sys.executable]
    else:
        installer = ["pip", "--python", sys.executable, "install"]
    libraries = sorted({library for extra in extras for library in _libraries(extra)})
    return shlex.join([*installer, *(libraries or [f".[{','.join(extras)}]"])])


def _libraries(extra: str) -> list[str]:
    """Return the requirements of an extra; none in a checkout that is not installed."""
    from importlib import metadata

    try:
        requirements = metadata.requires("kvnode") or ()
    except metadata.PackageNotFoundError:
        return []
    of_extra = re.compile(rf"extra == .{re.escape(extra)}.$")
    return [line.partition(";")[0].strip() for line in requirements if of_extra.search(line)]
