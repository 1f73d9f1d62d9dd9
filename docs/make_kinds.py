"""Generate docs/reference/kinds.md from schema/kinds.json. Run by ``make reference``."""

from __future__ import annotations

from pathlib import Path

from kvnode.model.kinds import Kind, catalogue, kinds

TARGET = Path(__file__).parent / "reference" / "kinds.md"

HEAD = """\
# Kinds of values

<!-- Made by `make reference` from schema/kinds.json: change that file, not this one. -->

The kind of a value says what the value means. It fixes the unit. The agent that writes the value converts to it,
with `scale`, `offset` or `table`. The web interface, time series, Home Assistant and KNX derive their
settings from the kind.

Give the kind in the binding of the agent that writes the value:

```yaml
agent.onewire.house.attic:
  server: roof.lan
  device: "28.67452301EF00"
  kind: temperature
  dest: home.attic.temp
```

The agent publishes it in `@.sources.home.attic.temp`. To set or correct a kind without touching the agent, override it
in `@.about.home.attic.temp`. If no kind in this table fits, set only `unit`.

Ranges are for plots and sliders. A value outside them is stored and shown like any other.

| kind | values | unit | range | digits |
|---|---|---|---|---|
"""

OTHERS = """
## In time series, Home Assistant and KNX

A time series downsamples a *gauge* by its mean, a *counter* by its increase and a *state* by its last value.

Where a factor is shown, KNX values are multiplied by it to get the kind's unit.

| kind | time series | Home Assistant | KNX |
|---|---|---|---|
"""

DEVICES = """
## Devices

A [device](points.md#devices) has any of the parts of its type, and may have others. The first part is the main one,
except that a thermostat's is its setpoint.

| type | meaning | parts, with their kinds |
|---|---|---|
"""

FOOT = """
Programs read the catalogue with `kvnode.model.kinds`, pages from `schema/kinds.json`, which is part of the package.
"""


def values(kind: Kind) -> str:
    """Describe the kind's values."""
    if kind.states:
        return f"`false`: {kind.states[0]}, `true`: {kind.states[1]}"
    plain = "an event, nothing is stored" if kind.type == "event" else "text" if kind.type == "choice" else kind.type
    return f"{plain}; {kind.note}" if kind.note else plain


def value_range(kind: Kind) -> str:
    """The range, if there is one."""
    if kind.min is None:
        return ""
    return f"from {kind.min}" if kind.max is None else f"{kind.min} to {kind.max}"


def hass(kind: Kind) -> str:
    """Component, device class and state class."""
    if kind.hass is None:
        return f"part of a {kind.part_of}"
    return ", ".join(part for part in (kind.hass.component, kind.hass.device_class, kind.hass.state_class) if part)


def knx(kind: Kind) -> str:
    """The data point type, and how to get from it to the value."""
    if kind.knx is None:
        return ""
    if kind.knx.offset:
        return f"{kind.knx.type}, reversed"
    return kind.knx.type if kind.knx.scale == 1 else f"{kind.knx.type}, times {kind.knx.scale:g}"


def text() -> str:
    """The page."""
    out = HEAD
    for kind in kinds().values():
        digits = "" if kind.digits is None else kind.digits
        out += f"| `{kind.name}` | {values(kind)} | {kind.unit or ''} | {value_range(kind)} | {digits} |\n"
    out += OTHERS
    for kind in kinds().values():
        out += f"| `{kind.name}` | {kind.record} | {hass(kind)} | {knx(kind)} |\n"
    out += DEVICES
    for name, device in catalogue()["devices"].items():
        parts = (f"`{part}`" + ("" if of in (part, None) else f" ({of})") for part, of in device["parts"].items())
        out += f"| `{name}` | {device['title']} | {', '.join(parts)} |\n"
    return out + FOOT


if __name__ == "__main__":
    TARGET.write_text(text(), encoding="utf-8")
