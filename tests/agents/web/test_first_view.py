"""The first screen of a large house."""

import pytest

from kvagents.web.first_view import MAX_PLACES
from tests.agents.web.adopted import STATUS, device
from tests.support.browser import PHONE, new_tab

pytestmark = pytest.mark.integration

ROOMS, LAMPS_IN_A_ROOM = 26, 5
NOTE_REMOVED = """window.removed = [];
new MutationObserver((records) => {
  for (const node of records.flatMap((record) => [...record.removedNodes])) {
    for (const card of node.querySelectorAll?.(".device") ?? []) removed.push(card.dataset.device);
  }
}).observe(document, {childList: true, subtree: true})"""


@pytest.fixture(scope="module", autouse=True)
def house(web):
    entries = dict(STATUS)
    for n in range(ROOMS * LAMPS_IN_A_ROOM):
        lamp = {"switch": ("light", True, "set")}
        entries |= device(f"home.lamp{n}", lamp, type="light", name=f"Lamp {n}", area=f"Room {n // LAMPS_IN_A_ROOM}")
    web.write(entries)


def test_the_first_view_has_only_the_first_rooms(web):
    devices = web.ask("GET", "first-view").data["devices"]
    assert {one["path"] for one in devices} == {f"home.lamp{n}" for n in range(MAX_PLACES)}


@pytest.mark.needs("chromium")
def test_the_cards_on_the_screen_stay_while_the_rest_of_the_house_loads(chromium, web):
    with new_tab(chromium, web.url, viewport=PHONE) as tab:
        tab.page.add_init_script(NOTE_REMOVED)
        tab.open().get_by_role("heading", name=f"Room {ROOMS - 1}").wait_for(state="attached")
        tab.settle()
        tab.page.get_by_role("switch", name=f"Lamp {LAMPS_IN_A_ROOM}").wait_for()
        assert f"home.lamp{LAMPS_IN_A_ROOM}" not in tab.page.evaluate("removed")


@pytest.mark.needs("chromium")
def test_rooms_are_watched_before_they_scroll_in(chromium, web):
    with new_tab(chromium, web.url, viewport=PHONE) as tab:
        page = tab.open()
        page.get_by_role("heading", name=f"Room {ROOMS - 1}").scroll_into_view_if_needed()
        page.get_by_role("switch", name=f"Lamp {ROOMS * LAMPS_IN_A_ROOM - 1}").wait_for()
        newest_watch = page.evaluate("[...kvnode.live.watches.values()].at(-1).scope.patterns")
        assert page.locator(".device").count() < len(newest_watch) < ROOMS * LAMPS_IN_A_ROOM
