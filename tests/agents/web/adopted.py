"""A house as its agents declare it, in which nobody has arranged anything."""

from typing import Any

from tests.agents.web.house import MARKUP, THEN

STATUS = {"@.status.agent.bus.house": {"agent": "bus/house", "state": "running", "since": THEN, "down": []}}


def device(
    path: str, parts: dict[str, Any], *, type: str | None = None, name: str | None = None, area: str | None = None
) -> dict[str, Any]:
    """The entries of a device. A part is its kind, its value, and any of "set", "action" and "diagnostic"."""
    whole: dict[str, Any] = (
        {"path": {"$path": path}} | ({"type": type} if type else {}) | ({"name": name} if name else {})
    )
    entries: dict[str, Any] = {f"@.about.{path}": {"area": area}} if area else {}
    for part, (kind, value, *marks) in parts.items():
        point = f"{path}.{part}"
        source: dict[str, Any] = {
            "agent": "bus/house",
            "config": {"$path": f"agent.bus.house.{path}"},
            "kind": kind,
            "device": whole,
        }
        if "set" in marks or "action" in marks:
            source |= {"set": {"$path": f"{point}.set"}, "accepts": "action" if "action" in marks else "level"}
        if "diagnostic" in marks:
            source["category"] = "diagnostic"
        entries |= {f"@.sources.{point}": source} | ({} if value is None else {point: value})
    return entries


def sensor(path: str, name: str, area: str, battery: object = 80) -> dict[str, object]:
    readings = {"temperature": ("temperature", 21.5), "humidity": ("humidity", 48), "motion": ("motion", False)}
    diagnostics = {"battery": ("battery", battery, "diagnostic"), "linkquality": ("count", 87, "diagnostic")}
    return device(path, readings | diagnostics, name=name, area=area)


LAMP = {"switch": ("light", True, "set"), "brightness": ("brightness", 60, "set")}
BLIND = {"position": ("cover", 40, "set"), "move": ("move", None, "action"), "stop": ("button", None, "action")}
CLIMATE = {"setpoint": ("setpoint", 21.0, "set"), "temperature": ("temperature", 19.6)}
METER = {"power": ("power", 3412), "energy": ("energy", 98221.37), "voltage": ("voltage", 231.2)}
ADOPTED = (
    STATUS
    | sensor("home.pir", "Hall motion and climate sensor", "Hall", battery=9)
    | device("home.lamp.light", LAMP, type="light", name="Ceiling lamp")
    | device("home.lamp", {"linkquality": ("count", 120, "diagnostic")}, name="Ceiling lamp", area="Living room")
    | device("home.living_room.blind", BLIND, type="cover")
    | device("home.living_room.thermostat", CLIMATE, type="climate")
    | device("home.cellar.meter", METER, type="meter")
    | device("home.cellar.water", {"total": ("water", 1234567.891)}, name=MARKUP)
)
