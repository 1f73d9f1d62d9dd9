"""The rooms of a house with 2 000 devices, in headless Chromium: ``python -m bench.web_rooms``."""

from __future__ import annotations

import tempfile
from pathlib import Path

from playwright.sync_api import Browser, CDPSession

from bench.secured import cpu_s
from kvnode.testing.processes import NodeProcess
from tests.agents.web.adopted import STATUS, sensor
from tests.agents.web.server import WebProcess
from tests.support.browser import Tab, launch, new_tab

DEVICES = 2_000
FIRST_VALUE = """new MutationObserver((_, self) => {
  if (document.querySelector(".device")?.textContent.includes("21.5")) {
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
POLL_MS = 50


def browser_cpu_s(browser: Browser) -> float:
    """The CPU time of all processes of the browser."""
    processes = browser.new_browser_cdp_session().send("SystemInfo.getProcessInfo")["processInfo"]
    return float(sum(process["cpuTime"] for process in processes))


def page_cpu_s(devtools: CDPSession) -> float:
    """The CPU time of the page's main thread."""
    metrics = devtools.send("Performance.getMetrics")["metrics"]
    return float(next(one["value"] for one in metrics if one["name"] == "TaskDuration"))


def measure(tab: Tab, browser: Browser, web: WebProcess, node: NodeProcess) -> None:
    """Open the rooms and scroll through them. The times of each stage count from the start."""
    page = tab.page
    devtools = page.context.new_cdp_session(page)
    devtools.send("Performance.enable", {"timeDomain": "threadTicks"})
    page.add_init_script(FIRST_VALUE)

    def cpu_times() -> dict[str, float]:
        return {"kv web": cpu_s(web.process.pid), "node": cpu_s(node.pid), "Chromium": browser_cpu_s(browser)}

    before = cpu_times()

    def report(stage: str, reached_at: str) -> None:
        seconds = page.wait_for_function(reached_at, polling=POLL_MS).json_value() / 1000
        used = ", ".join(f"{name} {now - before[name]:.2f}" for name, now in cpu_times().items())
        print(f"{stage} after {seconds:.2f} s; CPU seconds: {used}, of which the page {page_cpu_s(devtools):.2f}")

    tab.open()
    report("first values", "() => window.firstValue")
    report("all rooms", f"() => document.querySelectorAll('.room').length >= {DEVICES // 10} && performance.now()")
    report("overview", "() => [...kvnode.live.watches.values()].every((one) => one.isComplete) && performance.now()")
    loaded_s = page_cpu_s(devtools)
    rate = page.evaluate(SCROLL, FRAMES)
    print(f"scrolling: {rate:.0f} frames/s, {(page_cpu_s(devtools) - loaded_s) / FRAMES * 1000:.1f} ms of CPU each")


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
                measure(tab, browser, web, node)


if __name__ == "__main__":
    main()
