"""The rooms of a house with 2 000 devices, in headless Chromium: ``python -m bench.web_rooms``."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import Any

from playwright.sync_api import Browser

from bench.secured import cpu_s
from kvnode.testing.processes import NodeProcess
from tests.agents.web.adopted import STATUS, sensor
from tests.agents.web.server import WebProcess
from tests.support.browser import launch, new_tab

DEVICES = 2_000
FIRST_VALUE = """new MutationObserver((_, self) => {
  if (document.querySelector(".device .status")?.textContent.includes("21.5")) {
    window.firstValue = performance.now();
    self.disconnect();
  }
}).observe(document, {childList: true, subtree: true, characterData: true})"""
SCROLL = """async (frames) => {
  const start = performance.now();
  for (let frame = 0; frame < frames; frame++) {
    document.querySelector("main").scrollTop = frame * 40;
    await new Promise(requestAnimationFrame);
  }
  return frames / (performance.now() - start) * 1000;
}"""
FRAMES = 300


def browser_cpu_s(browser: Browser) -> float:
    """The CPU time of all processes of the browser."""
    processes = browser.new_browser_cdp_session().send("SystemInfo.getProcessInfo")["processInfo"]
    return float(sum(process["cpuTime"] for process in processes))


def main() -> None:
    with (
        tempfile.TemporaryDirectory() as folder,
        NodeProcess("n", Path(folder)) as node,
        WebProcess(node.address, folder=Path(folder)) as web,
        launch() as browser,
    ):
        for first in range(0, DEVICES, 80):
            devices = [sensor(f"home.s{n}", f"Sensor {n}", f"Room {n // 10}") for n in range(first, first + 80)]
            web.write(STATUS | {path: value for entries in devices for path, value in entries.items()})
        for _ in range(3):
            with new_tab(browser, web.url) as tab:
                devtools = tab.page.context.new_cdp_session(tab.page)
                devtools.send("Performance.enable", {"timeDomain": "threadTicks"})

                def page_cpu_s(devtools: Any = devtools) -> float:
                    metrics = devtools.send("Performance.getMetrics")["metrics"]
                    return float(next(one["value"] for one in metrics if one["name"] == "TaskDuration"))

                tab.page.add_init_script(FIRST_VALUE)
                before = [cpu_s(web.process.pid), cpu_s(node.pid), browser_cpu_s(browser)]
                first_s = tab.open().wait_for_function("() => window.firstValue").json_value() / 1000
                after = [cpu_s(web.process.pid), cpu_s(node.pid), browser_cpu_s(browser)]
                used = "kv web {:.2f}, node {:.2f}, Chromium {:.2f}".format(*map(float.__sub__, after, before))
                print(f"first values after {first_s:.2f} s; CPU seconds: {used}, of which the page {page_cpu_s():.2f}")
                tab.page.get_by_role("heading", name=f"Room {DEVICES // 10 - 1}").wait_for(state="attached")
                tab.page.wait_for_function("() => [...kvnode.live.watches.values()].every((one) => one.isComplete)")
                print(f"all devices after {tab.page.evaluate('performance.now()') / 1000:.1f} s")
                loaded_s = page_cpu_s()
                rate = tab.page.evaluate(SCROLL, FRAMES)
                print(f"scrolling: {rate:.0f} frames/s, {(page_cpu_s() - loaded_s) / FRAMES * 1000:.1f} ms of CPU each")


if __name__ == "__main__":
    main()
