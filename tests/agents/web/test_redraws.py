"""What the page shows does not depend on when its messages arrive."""

import pytest

from tests.agents.web.adopted import STATUS, device
from tests.agents.web.house import button
from tests.support.browser import expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.needs("chromium")]

LAMP = {"switch": ("switch", False, "set"), "rssi": ("signal", 87, "diagnostic")}
HOUSE = STATUS | device("home.desk", LAMP, type="light", name="Desk lamp", area="Den")

NEWEST_WATCH_FIRST = """async () => {
  const { live, changed } = kvnode.kv;
  const path = "home.desk.switch";
  for (const watch of [...live.watches.values()].filter(({ rows }) => rows.has(path)).reverse()) {
    watch.take({ rows: [{ ...watch.rows.get(path), value: true }] });
    changed();
    await new Promise(requestAnimationFrame);
  }
}"""


def test_the_overview_follows_a_change_that_its_own_watch_hears_first(chromium, web):
    web.write(HOUSE)
    with new_tab(chromium, web.url) as tab:
        lights = button(tab.open(), "Lights")
        expect(lights).to_contain_text("All off")
        tab.page.evaluate(NEWEST_WATCH_FIRST)
        expect(lights).to_contain_text("1 light on")


def test_a_fold_stays_under_the_pointer_while_it_is_pressed(chromium, web):
    web.write(HOUSE)
    with new_tab(chromium, web.url, viewport={"width": 1280, "height": 2000}) as tab:  # scrolling would hide a shift
        page = tab.open("#/value/home.desk.switch")
        expect(page.get_by_role("heading", name="History")).to_be_visible()
        page.evaluate("() => { const now = performance.now(); performance.now = () => now }")
        page.get_by_text("Settings and diagnostics").hover()
        page.mouse.down()
        page.evaluate("() => { kvnode.kv.live.get('home.desk.switch').conflict = true; kvnode.kv.changed() }")
        tab.settle()
        page.mouse.up()
        expect(page.get_by_text("This value has conflicting versions.")).to_be_visible()
        expect(page.get_by_text("Rssi")).to_be_visible()
