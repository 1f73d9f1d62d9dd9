"""Runs in the virtual machine: a chip of gpio-sim and the GPIO agent. Obeys ``rig.mode``, and reports ``rig.level``.

The agent is stopped for each change of mode, because Linux 6.1 hangs when a chip is removed while its lines are in use.
"""

from __future__ import annotations

import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import gpiod

from kvnode.client import sync
from tests.agents.gpio.counterparts import KernelBoard

RELAY = 2


def main(node: str) -> None:
    board = KernelBoard()
    command = [sys.executable, "-m", "kvnode", "agent", "run", "gpio", "house", "--node", node]
    with sync.connect(node, timeout=120) as kv:
        while (mode := kv.get("rig.mode").value) != "off":
            with ExitStack() as stack:
                if mode != "absent":
                    stack.enter_context(board)
                if mode == "refusing":
                    (chip,) = Path("/dev").glob("gpiochip*")
                    stack.enter_context(gpiod.request_lines(str(chip), {RELAY: None}, consumer="other"))
                agent = stack.enter_context(subprocess.Popen(command))
                stack.callback(agent.terminate)
                kv.set("rig.agent", {"mode": mode, "pid": agent.pid})
                while kv.get("rig.mode").value == mode:
                    kv.set("rig.level", mode == "working" and board.level(RELAY), if_changed=True)
                    time.sleep(0.3)


if __name__ == "__main__":
    main(sys.argv[1])
