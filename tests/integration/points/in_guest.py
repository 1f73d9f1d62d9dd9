"""Runs in the virtual machine: a chip of gpio-sim and the GPIO agent. Obeys ``rig.mode``, and reports ``rig.level``."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from contextlib import ExitStack

import gpiod

from kvnode.client import sync
from tests.agents.gpio.counterparts import KernelBoard

RELAY = 2


def main(node: str) -> None:
    board, mode = KernelBoard(), ""
    command = [sys.executable, "-m", "kvnode", "agent", "run", "gpio", "house", "--node", node]
    with subprocess.Popen(command) as agent, sync.connect(node, timeout=120) as kv, ExitStack() as plugged:
        while (wanted := kv.get("rig.mode").value) != "off":
            if wanted != mode:
                mode = wanted
                plugged.close()
                if mode == "refusing":
                    agent.send_signal(signal.SIGSTOP)  # stopped, so that it cannot take the line first
                if mode != "absent":
                    plugged.enter_context(board)
                if mode == "refusing":
                    plugged.enter_context(gpiod.request_lines("/dev/gpiochip0", {RELAY: None}, consumer="other"))
                    agent.send_signal(signal.SIGCONT)
            kv.set("rig.level", mode == "working" and board.level(RELAY), if_changed=True)
            time.sleep(0.3)
        agent.kill()


if __name__ == "__main__":
    main(sys.argv[1])
