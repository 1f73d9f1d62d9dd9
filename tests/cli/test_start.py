"""The commands that scripts call in loops import little, since importing is nearly all of their time."""

from __future__ import annotations

import subprocess
import sys

import pytest

from bench.credentials import provision
from kvnode.security.identity import Identity
from kvnode.testing.processes import NodeProcess, environment
from tests.support.nodes import ask, put

pytestmark = [pytest.mark.integration, pytest.mark.cold_start]

KV = "import atexit, sys, kvnode.__main__ as kv; atexit.register(lambda: print(*sys.modules)); kv.run()"
RULES = [[["home.#"], [], "read"], [["home.#"], [], "write"]]
NEVER = {
    *("aiohttp", "importlib.metadata", "jsonschema", "rich", "ruamel", "sqlite3", "trio", "uvloop", "yaml"),
    *("statistics", "zoneinfo"),
    *("kvagents", "kvhouse", "kvnode.building", "kvnode.node", "kvnode.store", "kvnode.testing"),
    *("kvnode.cli.commands.demo", "kvnode.cli.commands.dump", "kvnode.data.text.yamlout"),
    *("kvnode.client.changes", "kvnode.client.counters", "kvnode.client.follow", "kvnode.client.holds"),
    *("kvnode.client.inspection", "kvnode.client.locks", "kvnode.client.mirror"),
}
FOR_POINTS = {
    *("difflib", "kvnode.client.points", "kvnode.model.about", "kvnode.model.holds", "kvnode.model.kinds"),
    *("kvnode.model.outcomes", "kvnode.model.points", "kvnode.model.quality", "kvnode.model.sources"),
}
FOR_KEYS = {"cryptography", "kvnode.client.trust", "kvnode.security", "shutil"}
MOST_MODULES = 113
"""The number of kvnode's own modules for a plain value without a key. Each costs at least 0.1 ms."""
COMMANDS = (
    "set home.hall.note 1",
    "get home.hall.note",
    "list home.hall",
    "watch home --snapshot",
    "delete home.hall.note",
)


def imported_by(command, variables):
    done = subprocess.run(
        [sys.executable, "-c", KV, *command.split()], env=environment(variables), capture_output=True, text=True
    )
    assert (done.returncode, done.stderr) == (0, ""), command
    return set(done.stdout.splitlines()[-1].split())


def test_commands_for_plain_values_import_neither_points_nor_keys(tmp_path):
    with NodeProcess("a", tmp_path) as node:
        put(node, "@.about.home.attic.temp", {"kind": "temperature"})
        for command in COMMANDS:
            modules = imported_by(command, {"KV_NODE": node.address, "XDG_CONFIG_HOME": str(tmp_path)})
            assert not modules & (NEVER | FOR_POINTS | FOR_KEYS), command
            assert sum(name.startswith("kvnode") for name in modules) <= MOST_MODULES, command
        modules = imported_by("set home.attic.temp 21", {"KV_NODE": node.address, "XDG_CONFIG_HOME": str(tmp_path)})
        assert modules >= FOR_POINTS, "a name in the list is out of date"
        assert not modules & NEVER


def test_a_key_adds_only_what_keys_need(tmp_path):
    identities = provision(tmp_path / "keys", ["a"], RULES)
    Identity.create(tmp_path / "kvnode" / "me", identities["user"].key, identities["user"].trust)
    with NodeProcess("a", tmp_path, socket=tmp_path / "a.sock") as node:
        ask(node, lambda kv: kv.trust.secure(identities["a"].key, identities["a"].trust))
        for command in COMMANDS:
            modules = imported_by(command, {"KV_NODE": node.listen, "XDG_CONFIG_HOME": str(tmp_path)})
            assert modules >= FOR_KEYS
            assert not modules & (NEVER | FOR_POINTS), command
