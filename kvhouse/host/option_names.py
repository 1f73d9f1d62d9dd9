"""The spelling of a program's options, and those that are special in a house. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

MANAGED: Final = frozenset({"name", "data", "node", "socket", "config", "show-config", "format", "timeout"})
"""``kv up`` chooses these."""
FILES: Final = ("certfile", "keyfile", "cafile", "users", "acl", "programs")
"""Options that name files. They are relative to the folder of the house, and need exist only on their own host."""


def normalised(options: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return options with the spelling of the command line, and without the empty ones."""
    renamed = {key.replace("_", "-"): value for key, value in (options or {}).items() if value is not None}
    for flag in ("discover", "mdns"):
        if renamed.get(flag) is False:
            renamed[f"no-{flag}"] = not renamed.pop(flag)
    if renamed.get("mdns") == "auto":
        del renamed["mdns"]
    return renamed
