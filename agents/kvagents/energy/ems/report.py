"""Decisions and plans as text for a terminal. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta, tzinfo
from itertools import groupby
from statistics import fmean
from typing import Any, Final

from kvagents.energy.times import HOUR_S, QUARTER_S

BARS: Final = "▁▂▃▄▅▆▇█"
PHRASES: Final = {
    "charge": "charge {:.1f} kW from the grid",
    "sell": "sell {:.1f} kW from the battery",
    "hold": "hold the charge for later",
    "feed": "feed in instead of charging",
}
_BATTERY_STATES: Final = ("driving", "released", "blocked")
Entry = Mapping[str, Any]


def why_lines(why: Entry, zone: tzinfo | None) -> Iterator[str]:
    """A line for each device with the decision and the reading, and for a battery the rules of its chain."""
    for name, part in why["parts"].items():
        what = decision_words(part)
        if part.get("rule"):
            what += f" (wanted: {flow_words(part['wanted'])})"
        if "measured" in part:
            what += f", {_measured_words(part)}"
        yield f"{why['time'].astimezone(zone):%H:%M:%S}  {name}: {what}: {part['reason']}"
        if "problem" in part:
            yield f"  problem: {part['problem']}"
        if "rules" in part:
            yield f"  {'RULE':<14}{'ALLOWS W':^18}  {'FROM':<26}AGE"
        for rule in part.get("rules", ()):
            source = rule.get("from", "")
            age = f"{rule['age']} s" if "age" in rule else ""
            if rule["rule"] == "plan" and why["plan"] and why["mode"] == "auto":
                source = ", ".join(f"{key} {why['plan'][key].astimezone(zone):%H:%M}" for key in ("made", "until"))
            low, high = ("any" if rule[end] is None else rule[end] for end in ("low", "high"))
            mark = ">" if rule["rule"] == part["rule"] else " "
            yield f"{mark} {rule['rule']:<14}{low:>6} ... {high:<7}  {source:<25} {age}".rstrip()


def decision_words(part: Entry) -> str:
    """Word the decision about a device, so that nobody takes it for what the device does."""
    if "power" in part:
        return f"should {flow_words(part['power'])}"
    state: str = part["state"]
    return state if state == "released" else f"should be {state}"


def _measured_words(part: Entry) -> str:
    power = part["measured"]
    if power is None:
        return "not measured"
    return f"measured {measured_flow(power)}" if part["state"] in _BATTERY_STATES else f"measured {power} W"


def flow_words(power: float) -> str:
    """Word a battery's power as an order, such as "charge 3000 W"."""
    watts = round(power)
    return f"charge {-watts} W" if watts < 0 else f"discharge {watts} W"


def measured_flow(power: float) -> str:
    """Word a battery's power as a reading, such as "3000 W charging"."""
    watts = round(power)
    if not watts:
        return "0 W"
    return f"{-watts} W charging" if watts < 0 else f"{watts} W discharging"


def plan_lines(plan: Entry, zone: tzinfo | None) -> Iterator[str]:
    """The cost, a bar for each hour, and the stretches in which the plan leaves self-consumption."""
    slots = plan["slots"]
    breaches = ", ".join(f"{name} misses {energy:g} kWh" for name, energy in plan["breaches"].items()) or "no shortfall"
    yield (
        f"until {_end(slots[-1]).astimezone(zone):%a %H:%M}: cost {plan['cost']:.2f}; "
        f"self-consumption alone {plan['cost_self']:.2f}; {breaches}"
    )
    ticks = (slots[0]["start"] + timedelta(hours=hours) for hours in range(0, 48, 12))
    yield " " * 7 + "".join(f"{tick.astimezone(zone):%a %H:%M}   " for tick in ticks).rstrip()
    for title, key, form in (
        ("price", "buy", "{:.2f} to {:.2f}"),
        ("pv", "pv", "{:.0f} to {:.0f} W"),
        ("load", "load", "{:.0f} to {:.0f} W"),
        ("soc", "soc", "{:.0f} to {:.0f} %"),
    ):
        quarters = [slot[key] for slot in slots for _ in range(int(slot["step"] // QUARTER_S))]
        hours = [fmean(quarters[at : at + 4]) for at in range(0, len(quarters), 4)]
        low, high = min(hours), max(hours)
        bars = "".join(BARS[round((one - low) / (high - low or 1) * (len(BARS) - 1))] for one in hours)
        yield f"{title:<7}{bars}  {form.format(low, high)}"
    for run, text in sorted(_stretches(slots), key=lambda found: found[0][0]["start"]):
        yield f"{run[0]['start'].astimezone(zone):%a %H:%M}-{_end(run[-1]).astimezone(zone):%H:%M}  {text}"


def _end(slot: Entry) -> datetime:
    end: datetime = slot["start"] + timedelta(seconds=slot["step"])
    return end


def _visible_action(slot: Entry) -> str:
    """The action to show. Holding and feeding in are shown only where they change a flow."""
    is_idle = (slot["action"] == "hold" and slot["grid"] <= 0) or (slot["action"] == "feed" and slot["grid"] >= 0)
    return "self" if is_idle else str(slot["action"])


def _stretches(slots: Sequence[Entry]) -> Iterator[tuple[list[Entry], str]]:
    for action, group in groupby(slots, _visible_action):
        if action in PHRASES:
            run = list(group)
            watts = fmean([slot["battery"] for slot in run], [slot["step"] for slot in run])
            yield run, PHRASES[action].format(abs(watts) / 1000)
    for name in slots[0]["loads"]:
        for is_on, pairs in groupby(((slot["loads"][name], slot) for slot in slots), lambda pair: pair[0] > 0):
            if is_on:
                run = [slot for _, slot in pairs]
                yield run, f"{name} {sum(slot['loads'][name] * slot['step'] for slot in run) / HOUR_S / 1000:.1f} kWh"
