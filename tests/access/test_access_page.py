"""The list of access, and a grant on one device, in a browser."""

import pytest

from tests.access.household import running_household
from tests.agents.web.house import button
from tests.support.browser import expect, launch, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]


def test_the_owner_sees_all_access_and_revokes_a_lost_phone():
    with running_household() as home:
        home.add("olga", "--operator")
        home.kv("user token olga lost")
        home.add("tina")
        for mode in ("read", "write"):
            home.kv(f"grant tina {mode} home.attic.heater")
        with launch() as browser:
            with new_tab(browser, home.house.url) as tab:
                page = tab.open(f"#login=tina:{home.tokens['tina']}")
                page.get_by_role("switch", name="Heater").click()
                home.house.until("home.attic.heater", True)
            with new_tab(browser, home.house.url) as tab:
                tab.open(f"#login=olga:{home.tokens['olga']}")
                expect(button(tab.page, "Log out olga")).to_be_visible()
                page = tab.open("#/setup")
                tina = page.locator(".person", has_text="tina")
                tina.get_by_text("Rights").click()
                expect(tina).to_contain_text("phone, last used")
                expect(tina.get_by_text("Changes home.attic.heater")).to_be_visible()
                expect(page.get_by_text("channel: notify.house.chat")).to_be_visible()
                button(page, "Revoke olga").click()
                page.get_by_label("Logins").select_option("lost")
                button(page.get_by_role("dialog"), "Revoke").click()
                expect(page.get_by_text("olga can still log in with: phone")).to_be_visible()
                tab.check("access")
