"""A gate with one contact has the position 100 as soon as it starts to open."""

import pytest

from tests.agents.web.adopted import STATUS, device
from tests.support.browser import PHONE, expect, new_tab

pytestmark = [pytest.mark.integration, pytest.mark.needs("chromium")]

PARTS = {"position": ("cover", 0, "set"), "movement": ("text", "stopped")}
HOUSE = STATUS | device("home.gate", PARTS, type="door", name="Gate", area="Yard")
RECORD_TEXTS = """(element) => {
  window.texts = [];
  const note = () => window.texts.push(element.textContent.trim().toLowerCase());
  new MutationObserver(note).observe(element, { subtree: true, characterData: true, childList: true });
}"""


def test_an_opening_gate_is_never_shown_as_open(chromium, web):
    web.write(HOUSE | {"home.gate.movement": "closing"})
    with new_tab(chromium, web.url, viewport=PHONE, locale="en-US") as tab:
        state = tab.open("#/value/home.gate.position").locator(".hero .big")
        expect(state).to_have_text("closing", ignore_case=True)
        state.evaluate(RECORD_TEXTS)
        for _ in range(3):
            web.write({"home.gate.position": 0})
            web.write({"home.gate.movement": "stopped"})
            expect(state).to_have_text("closed", ignore_case=True)
            tab.settle()
            web.write({"home.gate.movement": "stopped"})  # the server pauses after each batch of a watch
            web.write({"home.gate.movement": "opening"})
            web.write({"home.gate.position": 100})
            expect(state).to_have_text("opening", ignore_case=True)
        texts = tab.page.evaluate("window.texts")
    assert "opening" in texts
    assert "open" not in texts
