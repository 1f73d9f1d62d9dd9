"""A week's logbook of a house with 300 values, in headless Chromium: ``python -m bench.web_logbook``."""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path as FilePath

from bench.secured import cpu_s
from bench.web_rooms import browser_cpu_s
from kvagents.framework.past.track import DAY, SECOND
from kvagents.series.logbook import LOGBOOK
from kvagents.series.meaning import LINES, About
from kvagents.series.store import Store
from kvnode.core.path import Path
from kvnode.testing.processes import NodeProcess
from tests.agents.web.adopted import STATUS, device
from tests.agents.web.server import WebProcess
from tests.support.browser import launch, new_tab

VALUES = 300
CHANGES_A_DAY = 100
LINE = '[%s,"rules/house.hall","while motion",[["home.motion",true]],"changed"]'
OPEN = """async () => {
  const start = performance.now();
  location.hash = "#/logbook";
  while (!document.querySelector(".logbook li")) await new Promise(requestAnimationFrame);
  return (performance.now() - start) / 1000;
}"""


def fill(folder: FilePath) -> int:
    """Store a week of lines, and return the size of the store."""
    now = round(time.time()) * SECOND
    with closing(Store(folder, now)) as store:
        for number in range(VALUES):
            path = LOGBOOK / Path.parse(f"home.lamp{number}.switch")
            times = range(now - 7 * DAY + number * SECOND, now, DAY // CHANGES_A_DAY)
            store.name([(path, About(LINES))])
            store.append(now, [(path, at, LINE % ("true" if n % 2 else "false")) for n, at in enumerate(times)])
        store.compress()
        return store.size()


def main() -> None:
    with (
        tempfile.TemporaryDirectory() as folder,
        NodeProcess("n", FilePath(folder)) as node,
        WebProcess(node.address, folder=FilePath(folder)) as web,
        launch() as browser,
    ):
        print(f"the store has {fill(FilePath(folder, 'series')) / 1e6:.1f} MB")
        lamps = [device(f"home.lamp{n}", {"switch": ("light", None, "set")}, area=f"R{n // 10}") for n in range(VALUES)]
        web.write(STATUS | {path: value for entries in lamps for path, value in entries.items()})
        run = ["agent", "run", "series", "house", "--node", node.address, "--data", f"{folder}/series"]
        with subprocess.Popen([sys.executable, "-m", "kvnode", *run], stderr=subprocess.DEVNULL) as agent:

            def used_s() -> float:
                return cpu_s(agent.pid) + cpu_s(node.pid) + cpu_s(web.process.pid) + browser_cpu_s(browser)

            try:
                while "rows" not in web.ask("GET", "logbook?limit=1").data:
                    time.sleep(0.5)
                for _ in range(3):
                    with new_tab(browser, web.url) as tab:
                        page, before = tab.open("#/inbox"), used_s()
                        print(f"lines after {page.evaluate(OPEN):.2f} s, and {used_s() - before:.2f} s of CPU")
            finally:
                agent.terminate()


if __name__ == "__main__":
    main()
