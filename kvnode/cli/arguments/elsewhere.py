"""Maps command names from other tools to their ``kv`` equivalents."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

NAMES: Final[Mapping[str, str]] = {
    "kv cat": "kv get",
    "kv config": "kv node run --show-config",
    "kv cp": "kv dump and kv load",
    "kv del": "kv delete",
    "kv find": "kv list --pattern",
    "kv follow": "kv watch",
    "kv incr": "kv add",
    "kv info": "kv status",
    "kv install": "kv node install",
    "kv keys": "kv list --keys",
    "kv log": "kv history",
    "kv ls": "kv list",
    "kv members": "kv status",
    "kv monitor": "kv watch",
    "kv mv": "kv move",
    "kv peers": "kv status",
    "kv pub": "kv event send, or kv set for a stored value",
    "kv publish": "kv event send, or kv set for a stored value",
    "kv put": "kv set",
    "kv read": "kv get",
    "kv remove": "kv delete",
    "kv rm": "kv delete",
    "kv run": "kv node run",
    "kv save": "kv dump",
    "kv scan": "kv list",
    "kv start": "kv node run",
    "kv sub": "kv watch",
    "kv subscribe": "kv watch",
    "kv write": "kv set",
    "kv node add": "kv node run --peer, on the new node",
    "kv node delete": "kv node retire",
    "kv node list": "kv status",
    "kv node remove": "kv node retire",
    "kv node start": "kv node run, or kv node install for a service",
    "kv node stop": "systemctl stop kvnode-NAME for a service, or Ctrl-C",
    "kv store dump": "kv dump",
    "kv store export": "kv store backup",
    "kv store import": "kv store restore",
    "kv store load": "kv store restore",
    "kv store verify": "kv store check",
}
"""Suggestions, keyed by the full command that was typed."""
