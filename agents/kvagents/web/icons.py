"""The icons of devices: Lucide's, which ``make vendor`` bundles. Unless the owner has chosen one, it is guessed."""

from __future__ import annotations

import json
import re
from functools import cache, lru_cache
from importlib.resources import files
from typing import Final

from kvnode.model.device_model import Device
from kvnode.model.device_model.types import words_of

_APPLIANCES: Final = {
    "snowflake": r"freezer|gefrier|tiefkühl",
    "refrigerator": r"fridge|refrigerator|kühlschrank",
    "fan": r"\bfan\b|ventilat|extractor|lüft|abzug",
    "tv": r"\btv\b|television|fernseh",
    "siren": r"siren|\bhorn\b",
    "flame": r"boiler|furnace|hot water|water heater|kessel|therme\b|warmwasser",
    "heater": r"heater|heating|radiator|heiz",
    "air-vent": r"air ?con|humidifier|purifier|klimaanlage|feuchter",
    "utensils": r"dish ?washer|spülmaschine|geschirr",
    "washing-machine": r"washer|washing|dryer|waschmaschine|trockner",
    "coffee": r"coffee|espresso|kettle|kaffee|wasserkocher",
    "cooking-pot": r"\b(oven|stove|cooker|hob|herd)\b|backofen",
    "microwave": r"microwave|mikrowelle",
    "speaker": r"stereo|speaker|\bradio\b|hi ?fi|amplifier|lautsprecher",
    "monitor": r"computer|\bpc\b|rechner",
    "gamepad-2": r"console|playstation|xbox|konsole",
    "printer": r"printer|drucker",
    "router": r"router|wi ?fi|wlan",
    "cctv": r"camera|kamera",
    "bell": r"bell\b|chime|klingel|gong",
    "car": r"\bcar\b|wallbox",
    "sprout": r"irrigation|watering|sprinkler|bewässerung",
    "waves-ladder": r"\bpool",
    "droplets": r"\bpump\b|pumpe",
    "fish": r"aquarium|\bpond|teich",
    "tree-palm": r"holiday|vacation|urlaub",
    "timer": r"\btimer\b",
}
_LAMPS: Final = {
    "tree-pine": r"christmas|weihnacht",
    "lamp-ceiling": r"ceiling|pendant|decke|pendel",
    "lamp-floor": r"floor lamp|sofa (lamp|light)|stehl",
    "lamp-desk": r"desk (lamp|light)|schreibtischl",
    "lamp": r"(bedside|table|shelf) (lamp|light)|tischl",
    "lightbulb": r"\b(lamp|light)s?\b|lampe|licht|leuchte",
}
_OPENINGS: Final = {"warehouse": r"garage", "fence": r"\bgate\b|tor\b", "grid-2x2": r"window|skylight|fenster"}
_BY_TYPE: Final = {
    "light": "lightbulb",
    "cover": "blinds",
    "climate": "heater",
    "fan": "fan",
    "meter": "zap",
    "charger": "car",
    "plug": "plug",
    "valve": "droplet",
    "lock": "lock",
    "door": "door-closed",
    "remote": "circle-dot",
    "person": "user",
    "gateway": "router",
}
_KINDS_BY_ICON: Final = {
    "thermometer": "temperature setpoint",
    "droplets": "humidity leak water flow volume",
    "cloud-rain": "rain",
    "sun": "illuminance irradiance",
    "wind": "co2 dust wind_speed wind_direction",
    "zap": "power energy voltage current",
    "flame": "gas",
    "battery-medium": "battery",
    "door-closed": "open",
    "footprints": "motion presence",
    "alarm-smoke": "smoke",
    "triangle-alert": "problem",
    "power": "switch running",
    "clock": "time time_of_day week",
    "timer": "duration",
    "list": "text choice",
    "play": "button",
}
_BY_KIND: Final = {kind: icon for icon, kinds in _KINDS_BY_ICON.items() for kind in kinds.split()}
_ANY_OTHER: Final = "gauge"
_REMEMBERED: Final = 4096
_SVG: Final = (
    "<svg xmlns='http://www.w3.org/2000/svg' width='24' height='24' viewBox='0 0 24 24' fill='none' "
    "stroke='currentColor' stroke-width='2' stroke-linecap='round' stroke-linejoin='round'>{shapes}</svg>"
)

OFFERED: Final = tuple(
    dict.fromkeys([*_LAMPS, *_APPLIANCES, *_OPENINGS, *_BY_TYPE.values(), *_KINDS_BY_ICON, _ANY_OTHER])
)
"""The icons that the page offers. A house file can name any other."""


def icon_of(device: Device) -> str:
    """Return the name of a device's icon."""
    if device.icon is not None and device.icon in icon_names():
        return device.icon
    main = device.parts[0]
    return _guess(device.type.name, main.point.kind_name or "", words_of(device.name, main.path[-1]))


@lru_cache(_REMEMBERED)
def _guess(type: str, kind: str, words: str) -> str:
    """A name counts where the type leaves the purpose open: a "TV lamp" is a lamp, but a "TV plug" is a TV."""
    if type == "light":
        patterns = _LAMPS
    elif type == "door" or kind == "open":
        patterns = _OPENINGS
    elif type in ("switch", "plug", "valve", "meter", "other"):
        patterns = {"lightbulb": _LAMPS["lightbulb"], **_APPLIANCES}
    else:
        patterns = {}
    named = next((icon for icon, pattern in patterns.items() if re.search(pattern, words)), None)
    return named or _BY_TYPE.get(type) or _BY_KIND.get(kind, _ANY_OTHER)


@cache
def icon_names() -> frozenset[str]:
    """Return the names of all icons of the set."""
    return frozenset(_shapes())


def picture(name: str) -> bytes | None:
    """Return an icon as SVG, or None if the set has none of that name."""
    shapes = _shapes().get(name)
    return None if shapes is None else _SVG.format(shapes=shapes).encode()


@cache
def _shapes() -> dict[str, str]:
    by_name: dict[str, str] = json.loads((files("kvagents.web") / "lucide.json").read_bytes())
    return by_name
