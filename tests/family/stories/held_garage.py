"""The garage is held shut while a car passes, and then while one waits. The end of a hold does not open it."""

from __future__ import annotations

from tests.failover.lan import until
from tests.family.family import Family

RULE = """
values:
  home.car_near: {kind: presence, initial: off}
rules:
  arrive: {while: home.car_near, do: {home.garage.door: 100}}
"""


def story(home: Family) -> None:
    def move_car(is_near: bool) -> None:
        home.kv("set", "home.car_near", str(is_near).lower())
        until(lambda: ("now: active" in home.kv("rules", "trace", "arrive")) == is_near, "the rule")

    home.apply("arrive.yaml", RULE)
    home.kv("hold", "home.garage.door", "0", "--for", "30s")
    move_car(True)
    move_car(False)
    until(lambda: "home.garage.door" not in home.kv("holds"), "the end of the hold")
    home.check({"Garage door": 0})

    home.kv("hold", "home.garage.door", "0", "--for", "1h")
    move_car(True)
    home.kv("release", "home.garage.door")
    home.check(cause="home.garage.door")

    move_car(False)
    move_car(True)
    home.check({"Garage door": 100})
    move_car(False)
    home.kv("set", "home.garage.door", "0")
    home.check({"Garage door": 0})
