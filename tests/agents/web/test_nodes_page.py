"""The page Nodes in a browser."""

import pytest

from tests.support.browser import chromium, expect, tab, web

__all__ = ["chromium", "tab", "web"]
pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]


def test_the_page_nodes_says_how_this_installation_adds_a_host(tab, web):
    page = tab.open("#/nodes")
    expect(page.get_by_text("kv node run --name NEW")).to_be_visible()
    web.write({"@.house": {"format": 1, "entries": {}, "hosts": {"n": []}}})
    page.reload()
    expect(page.get_by_text("kv apply --invite HOST")).to_be_visible()
