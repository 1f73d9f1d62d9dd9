"""The page Rules and the words for a run, in a secured house, as each role."""

from __future__ import annotations

import pytest
from playwright.sync_api import Browser

from tests.agents.web.conftest import node
from tests.agents.web.house import button
from tests.agents.web.test_roles import People, people
from tests.support.browser import PHONE, chromium, expect, new_tab

__all__ = ["chromium", "node", "people"]
pytestmark = pytest.mark.integration

RULE = {"in": "Attic", "while": "home.leak.wet", "do": {"lamp": True, "home.desk.switch": True}}
PATH = "agent.rules.house.wet"


@pytest.fixture(scope="module")
def household(people: People) -> People:
    assert people.ask("owner", "PUT", f"entries/{PATH}", RULE).status == 200
    reads = [["home.#", "agent.rules.#", "@.rules.#", "@.status.#"], [], "read"]
    people.headers["reader"] = people.admin.bearer("reader", [reads])
    people.headers["maker"] = people.admin.bearer("maker", [reads, [["agent.rules.#"], [], "write"]])
    return people


@pytest.mark.parametrize("user", ["adult", "child", "guest"])
def test_the_family_gets_words_for_a_run_but_learns_no_rule(household: People, user: str):
    run = {"why": "while home.leak.wet"}
    assert household.ask(user, "POST", "calls/rules.runs", {"runs": [run]}).data["runs"][0]["code"] == "while"
    assert "desk" not in str(household.ask(user, "POST", "calls/rules.describe", {"paths": [PATH]}).data)


@pytest.mark.needs("chromium")
@pytest.mark.parametrize(("user", "may_change"), [("reader", False), ("maker", True)])
def test_the_controls_follow_the_rights(chromium: Browser, household: People, user: str, may_change: bool):
    with new_tab(chromium, household.web.url, viewport=PHONE) as tab:
        tab.allow("401")
        tab.open("#login={}:{}".format(*household.login(user)))
        rule = tab.open("#/rules").get_by_role("article")
        expect(rule).to_contain_text("is wet: turn Attic lamp on")
        expect(rule.get_by_role("button")).to_have_count(3 * may_change)
        if may_change:
            button(rule, "Switch off").click()
            expect(rule.locator(".tag")).to_have_text("disabled")
            button(tab.page.locator(".toast"), "Undo").click()
            expect(button(rule, "Switch off")).to_be_visible()
            button(rule, "Edit").click()
            expect(tab.page.locator(".sentence")).to_contain_text("is wet")
