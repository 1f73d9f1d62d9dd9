"""An answer that comes late does not take a user away from the page that they have opened in the meantime."""

from contextlib import contextmanager

import pytest

from tests.agents.web.adopted import STATUS, device
from tests.agents.web.house import button
from tests.support.browser import expect

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]


@contextmanager
def leaving_before_the_answer(tab, route):
    """Hold up the request that the block causes, open another page, and check that it outlasts the answer."""
    held = []
    tab.page.route(route, lambda request: held.append(request))
    yield
    while not held:
        tab.settle()
    expect(tab.open("#/setup").get_by_role("heading", name="Set up")).to_be_visible()
    with tab.page.expect_request_finished(lambda request: request == held[0].request):
        held[0].continue_()
    tab.settle()
    assert tab.page.url == f"{tab.url}#/setup"


def test_after_a_device_is_removed(tab, web):
    config = "agent.mqtt.house.plug.switch"
    plug = device("home.plug", {"switch": ("switch", True, "set")}, name="Plug")
    plug["@.sources.home.plug.switch"]["config"] = {"$path": config}
    web.write(STATUS | plug | {config: {"device": {"id": "a", "path": "home.plug"}, "announced": {"id": "a"}}})
    button(tab.open("#/value/home.plug.switch"), "Remove").click()
    remove = button(tab.page.get_by_role("dialog"), "Remove")
    expect(remove).to_be_visible()
    with leaving_before_the_answer(tab, "**/edits"):
        remove.click()
    assert web.read("agent.mqtt.house.plug")["enabled"] is False


def test_after_a_helper_is_deleted(tab, web):
    web.write({"@.about.home.guests": {"kind": "switch", "area": "Hall"}, "home.guests": True})
    button(tab.open("#/value/home.guests"), "Delete").click()
    delete = button(tab.page.get_by_role("dialog"), "Delete")
    expect(delete).to_be_visible()
    with leaving_before_the_answer(tab, "**/edits"):
        delete.click()
    assert web.read("home.guests") is None


def test_after_a_dashboard_is_created(tab, web):
    web.write({"web.board.home": {"tiles": []}})

    def create(name):
        button(tab.open(), "Arrange").click()
        button(tab.page, "New dashboard").click()
        tab.page.get_by_role("dialog").get_by_label("Name").fill(name)
        button(tab.page.get_by_role("dialog"), "Create").click()

    create("attic")
    expect(tab.page).to_have_url(f"{tab.url}#//attic")
    with leaving_before_the_answer(tab, "**/edits"):
        create("cellar")
    assert web.read("web.board.cellar") == {"title": "cellar", "tiles": []}


def test_after_a_path_is_spelled_another_way(tab, web):
    web.write({"home.:31": "hello"})
    address = "#/value/home.%3Ax1f"
    expect(tab.open(address)).to_have_url(f"{tab.url}#/value/home.%3A31")
    tab.open("#/setup")
    with leaving_before_the_answer(tab, "**/history/*"):
        tab.open(address)
