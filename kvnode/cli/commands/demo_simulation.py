"""The demo of an agent: ``kv up --simulate`` on the ``demo.yaml`` of its package.

Each comment of the form ``# $ kv ...`` in that file is a command that the demo then runs, and
``# $ kv agent simulate KIND ... &`` starts a simulator for the rest of the demo, as does
``# $ python -m MODULE ... &``. All are given ``--node``.
"""

from __future__ import annotations

import re
import shlex
import sys
from pathlib import Path
from typing import Final

import anyio

from kvnode.data.system.user_folders import SANDBOX

from .demo_parts import Child, DemoError, running
from .demo_stage import Stage

KV: Final = (sys.executable, "-m", "kvnode")
_COMMAND: Final = re.compile(r"^# \$ (.*)\n", re.MULTILINE)
_READY: Final = re.compile(r"kvnode \S+ up: node (?P<node>\S+) .* web (?P<url>\S+)")


async def simulate(stage: Stage, file: Path) -> None:
    """Show a house file, run it without devices, and try its commands. Raises DemoError."""
    text = await anyio.Path(file).read_text(encoding="utf-8")
    house = _COMMAND.sub("", text)
    stage.step("A house file.")
    for line in house.splitlines():
        stage.done(line)

    stage.step("kv up --simulate runs it, with stand-ins for its devices.")
    folder = anyio.Path(stage.folder, "house")
    await folder.mkdir()
    await (folder / "house.yaml").write_text(house, encoding="utf-8")
    command = ["env", f"{SANDBOX}={stage.folder}", *KV, "up", "house", "--simulate"]
    up = await stage.stack.enter_async_context(running(Child("up", command, stage.folder)))
    ready = _READY.fullmatch(await up.start(first_line=True))
    if ready is None:
        raise DemoError(f"the house did not start: {up.last_words()}")
    stage.done(ready[0])

    stage.step("Use it.")
    for line in _COMMAND.findall(text):
        stage.done(f"$ {_with_node(line, ready['node'])}")
        stage.place = f"step 3, {line}"
        await _run(stage, line, ready["node"])
    stage.hints += [ready["url"], f"kv watch home --node {ready['node']}"]


def _with_node(line: str, node: str) -> str:
    """Add the demo's node to a command, so that a copy of it cannot reach the real house."""
    if line.endswith(" &"):
        return f"{line.removesuffix(' &')} --node {node} &"
    return f"kv --node {node} {line.removeprefix('kv ')}"


async def _run(stage: Stage, line: str, node: str) -> None:
    match shlex.split(line):
        case ["python", "-m", module, *words, "&"]:
            data = str(stage.folder / module)
            await stage.run(module, [sys.executable, "-m", module, *words, "--node", node, "--data", data])
        case ["kv", "agent", "simulate", kind, *words, "&"]:
            data = str(stage.folder / kind)
            await stage.run(kind, [*KV, "agent", "simulate", kind, *words, "--node", node, "--data", data])
        case ["kv", *words]:
            done = await anyio.run_process([*KV, "--node", node, *words], check=False)
            if done.returncode:
                raise DemoError(f"{line} failed: {done.stderr.decode().strip()}")
            if words[0] != "wait":  # it would only repeat the value
                for printed in done.stdout.decode().splitlines():
                    stage.done(f"  {printed}")
        case _:
            raise DemoError(f"a demo cannot run {line!r}")
