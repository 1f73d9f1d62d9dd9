"""The pairing code in a browser."""

from __future__ import annotations

import pytest

from tests.agents.homekit.test_house import code_of, start
from tests.support.browser import chromium, expect
from tests.support.houses import RealHouse, real_house

__all__ = ["chromium", "real_house"]


@pytest.mark.proof
@pytest.mark.needs("chromium")
def test_the_owner_finds_the_code_on_the_page(real_house: RealHouse, chromium) -> None:
    start(real_house, 'agents:\n  homekit: {listen: "127.0.0.1:%d"}\n')
    with real_house.up(), chromium.new_context() as context:
        page = context.new_page()
        page.goto((real_house.root / "kvnode/admin/login-link").read_text().strip())
        code = code_of(real_house)["code"]
        page.get_by_role("link", name="Apple Home", exact=True).click()
        expect(page.get_by_role("img", name="QR code")).to_be_visible()
        expect(page.get_by_text(code)).to_be_visible()
