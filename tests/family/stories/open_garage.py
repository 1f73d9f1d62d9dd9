"""The manual's question about the garage reaches Eva by Telegram. With two hosts, the lead dies before she answers."""

from __future__ import annotations

import yaml

from kvagents.framework.testing.http_server import LocalServer
from tests.agents.notify.telegram import Telegram, buttons_of
from tests.failover.lan import DEVICES, until
from tests.family.family import TELEGRAM, Family
from tests.family.views import kv
from tests.houses.recipe_stories import RULES


class OnTheSwitch(LocalServer):
    def server_bind(self) -> None:
        self.server_address = (DEVICES, self.server_address[1])
        super().server_bind()


def story(home: Family) -> None:
    telegram = Telegram()
    channel = {"telegram": 7, "server": f"http://{TELEGRAM}", "events": "home.notify.eva", "errors": False}
    recipe = yaml.safe_dump({"rules": {"garage": RULES["garage"] | {"for": "1 s"}}})
    file = yaml.safe_dump({"agents": {"notify.house.eva": channel}}) + recipe.replace("home.notify", "home.notify.eva")

    def asked(count: int) -> dict[str, str]:
        home.kv("set", "home.garage.door", "100")
        until(lambda: len(telegram.messages) == count, "the question")
        home.check({"Garage door": 100})
        return buttons_of(telegram.messages[-1])

    with OnTheSwitch(telegram, int(TELEGRAM.partition(":")[2])):
        home.apply("garage.yaml", file)
        old = asked(1)
        lead, *others = home.lead_and_standby()
        if others:
            lead.power_off()
        queries = [telegram.press(telegram.messages[0], old["Close"], name) for name in ("Eva", "Tom")]
        until(lambda: all(query in telegram.notices for query in queries), "the notices")
        assert [telegram.notices[query] for query in queries] == ["Close", "Eva has answered already."]
        survivor = (others or [lead])[0]
        until(lambda: "after Eva answered Close" in kv(survivor, "why", "home.garage.door").stdout, "the closed door")
        if others:
            assert lead.up(), lead.log
            home.zigbee.report_all()
        home.check({"Garage door": 0})

        new = asked(2)
        queries = [telegram.press(telegram.messages[-1], data, "Tom") for data in (old["Close"], new["Leave it"])]
        until(lambda: all(query in telegram.notices for query in queries), "the notices")
        home.check({"Garage door": 100})
        home.kv("set", "home.garage.door", "0")
        home.apply("garage.yaml", "")
        home.check({"Garage door": 0})
        assert len(telegram.messages) == 2
        telegram.hang_up()
