"""Reads the retained discovery messages that devices publish for Home Assistant, and derives bindings from them. Pure.

A binding keeps its entity's settings as they were announced, and names one of its parts; see :mod:`.platforms`.
"""

from __future__ import annotations

import json
import re
import unicodedata
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework.planning.fade import FADE
from kvagents.framework.toolbox.adoption import element_of, without_device
from kvagents.mqtt.platforms import AnnouncedPart, NotUnderstood, parts_of
from kvagents.mqtt.platforms.availability import availability_readers
from kvagents.mqtt.platforms.parts import EntitySettings
from kvagents.mqtt.session.topics import fits
from kvnode.core.path import Path, PathError


def _pairs(text: str) -> dict[str, str]:
    return dict(word.split("=") for word in text.split())


ABBREVIATIONS: Final = _pairs("""
    atype=automation_type av_tones=available_tones avty=availability avty_mode=availability_mode
    bri_scl=brightness_scale
    clr_temp_k=color_temp_kelvin cmps=components cns=connections cod_form=code_format def_ent_id=default_entity_id
    dev=device dev_cla=device_class en=enabled_by_default ent_cat=entity_category ent_pic=entity_picture
    evt_typ=event_types exp_aft=expire_after fx_list=effect_list hum_cmd_t=target_humidity_command_topic
    hum_cmd_tpl=target_humidity_command_template hum_stat_t=target_humidity_state_topic
    hum_state_tpl=target_humidity_state_template ic=icon ids=identifiers l_ver_t=latest_version_topic
    l_ver_tpl=latest_version_template max_hum=max_humidity max_k=max_kelvin max_mirs=max_mireds mdl=model
    mf=manufacturer migr_discvry=migrate_discovery min_hum=min_humidity min_k=min_kelvin min_mirs=min_mireds o=origin
    obj_id=object_id off_dly=off_delay on_cmd_type=on_command_type ops=options p=platform pos=reports_position
    pos_clsd=position_closed pos_open=position_open pr_modes=preset_modes ret=retain sa=suggested_area
    spd_rng_max=speed_range_max spd_rng_min=speed_range_min stat_cla=state_class stype=subtype
    sug_dsp_prc=suggested_display_precision sup_clrm=supported_color_modes swing_h_modes=swing_horizontal_modes
    temp_unit=temperature_unit uniq_id=unique_id unit_of_meas=unit_of_measurement b_tpl=blue_template
    g_tpl=green_template r_tpl=red_template
""")
"""Short forms of whole keys. The keys of topics, templates, payloads and states are shortened word by word."""
_WORDS: Final = _pairs("""
    act=action attr=attributes avail=available avty=availability bri=brightness clr=color cls=close clsd=closed
    cmd=command curr=current dir=direction fx=effect h=horizontal hi=high hum=humidity inst=install jam=jammed lo=low
    osc=oscillation pct=percentage pl=payload pos=position pow=power pr=preset prs=press rst=reset stat=state t=topic
    temp=temperature tpl=template unlk=unlock val=value whit=white
""")
_NOT_NEEDED: Final = frozenset(
    {"device", "origin", "name", "icon", "entity_picture", "unique_id", "object_id", "default_entity_id", "~"}
)
_DIAGNOSTIC: Final = re.compile(r"link_?quality|\blqi\b|rssi|signal_strength|last_seen|uptime")
_CATEGORIES: Final = {"diagnostic": "diagnostic", "config": "setting"}
_NAMED_BY_CLASS: Final = ("contact", "water_leak")
"""Their classes, ``door`` and ``moisture``, say as much. And ``contact`` would be true for an open door."""


@dataclass(frozen=True, slots=True)
class Entity:
    """An announced value: its component, such as ``sensor``, and its settings with abbreviations expanded."""

    topic: str
    component: str
    device: str
    name: str
    settings: Mapping[str, Any]
    key: str = ""
    """Its name in the discovery topic, or among the components of a device."""

    @property
    def id(self) -> str:
        """Identifies the entity for as long as it exists."""
        unique = self.settings.get("unique_id")
        return f"{self.component} {unique}" if unique else f"{self.topic} {self.key}"


def entities(topic: str, payload: str, prefix_levels: int = 1) -> Iterator[Entity]:
    """Return the announced entities; none for other messages or kvnode's own. Raises NotUnderstood."""
    parts = topic.split("/")[prefix_levels:]
    if len(parts) < 3 or parts[-1] != "config":
        return
    try:
        settings = _expanded(json.loads(payload))
    except (ValueError, RecursionError):
        raise NotUnderstood("not JSON") from None
    if not isinstance(settings, dict):
        raise NotUnderstood("not a JSON map")
    if map_in(settings, "origin").get("name") == "kvnode" or settings.get("migrate_discovery"):
        return
    device = str(map_in(settings, "device").get("name") or parts[1])
    if parts[0] != "device":
        yield entity_of(topic, parts[0], device, parts[-2], settings)
        return
    shared = {key: value for key, value in settings.items() if key != "components"}
    for key, component in map_in(settings, "components").items():
        if isinstance(component, dict) and len(component) > 1:
            yield entity_of(topic, str(component.get("platform")), device, str(key), {**shared, **component})


def entity_of(topic: str, component: str, device: str, key: str, settings: Mapping[str, Any]) -> Entity:
    """Return the entity with these settings, and choose its name."""
    base = settings.get("~")
    if isinstance(base, str):
        settings = _based(settings, base)
    if component == "device_automation":
        name = f"{settings.get('type', '')} {settings.get('subtype', '')}".strip() or key
    else:
        name = str(settings.get("name") or _own_name(settings, device) or settings.get("object_id") or key)
    name = without_device(name, device) or component
    if component == "binary_sensor" and settings.get("device_class") == "battery" and name.lower() == "battery":
        name = "battery low"
    return Entity(topic, component, device, name, settings, key)


def _own_name(settings: Mapping[str, Any], device: str) -> str | None:
    """Name an entity that has no name. Its id says more than its class: ``power_phase_b`` rather than ``power``."""
    full = str(settings.get("default_entity_id") or "").partition(".")[2] or str(settings.get("object_id") or "")
    own = without_device(full, device)
    if own in ("", full, *_NAMED_BY_CLASS):
        return settings.get("device_class")
    return own


def full_key(key: str) -> str:
    """Expand the short form of a key."""
    words = key.split("_")
    if key in ABBREVIATIONS or not (words[-1] in ("t", "tpl") or words[0] in ("pl", "stat")):
        return ABBREVIATIONS.get(key, key)
    return "_".join(_WORDS.get(word, word) for word in words).replace("color_temperature", "color_temp")


def _expanded(value: Any) -> Any:
    if isinstance(value, dict):
        return {
            full_key(key): {name: _expanded(one) for name, one in item.items()}
            if full_key(key) == "components" and isinstance(item, dict)
            else _expanded(item)
            for key, item in value.items()
        }
    return [_expanded(item) for item in value] if isinstance(value, list) else value


def _based(value: Any, base: str, key: str = "") -> Any:
    """Expand ``~`` in topics, including in the nested list of availability topics."""
    if isinstance(value, Mapping):
        return {name: _based(item, base, name) for name, item in value.items()}
    if isinstance(value, list):
        return [_based(item, base, key) for item in value]
    if not isinstance(value, str) or not key.endswith("topic"):
        return value
    return base + value[1:] if value.startswith("~") else value[:-1] + base if value.endswith("~") else value


def map_in(settings: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    """Return a setting that should be a map, or else an empty one."""
    found = settings.get(key)
    return found if isinstance(found, dict) else {}


def path_in(entry: Mapping[str, Any], key: str) -> Path | None:
    """Return an attribute that should be a path, or else None."""
    given = entry.get(key)
    try:
        return Path.parse(given) if isinstance(given, str) else given if isinstance(given, Path) else None
    except PathError:
        return None


# -- bindings ------------------------------------------------------------------------------------------------------


def entity_id_of(entity: Entity) -> str:
    """Return the id that Home Assistant gives the entity."""
    settings = entity.settings
    name = str(settings.get("default_entity_id") or "").partition(".")[2] or settings.get("object_id")
    if not name:
        own = settings.get("name", settings.get("device_class") or f"MQTT {entity.component}")
        name = f"{entity.device if 'device' in settings else ''} {own or ''}"
    letters = unicodedata.normalize("NFKD", str(name).casefold()).encode("ascii", "ignore").decode()
    return f"{entity.component}.{'_'.join(re.findall('[a-z0-9]+', letters))}"


def kept_settings(entity: Entity) -> dict[str, Any]:
    """Return the settings that a binding keeps."""
    kept = {key: value for key, value in entity.settings.items() if key not in _NOT_NEEDED}
    return {**kept, "platform": entity.component}


def checksum(settings: Any) -> int:
    """Return a checksum of kept settings."""
    return zlib.crc32(json.dumps(settings, sort_keys=True, default=str).encode())


def parts_in(entity: Entity) -> dict[str, AnnouncedPart]:
    """Return an entity's parts by name. Raises NotUnderstood."""
    availability_readers(entity.settings)
    return parts_of(kept_settings(entity))


def part_binding(entity: Entity, part: AnnouncedPart, dest: Path, src: Path) -> dict[str, Any]:
    """Return the entry that reads a part into `dest`, and sets it from `src`."""
    settings = EntitySettings(entity.settings)
    binding = {
        "dest": str(dest),
        "src": str(src) if part.write else None,
        "kind": part.kind,
        "unit": part.unit,
        "category": _category(entity, part),
        "stale_after": max(settings.number("expire_after", 0), 0) or None,
        "entity_id": None if entity.component == "device_automation" else entity_id_of(entity),
        "part": part.name,
        "entity": kept_settings(entity),
    }
    return {key: value for key, value in binding.items() if value is not None}


def _category(entity: Entity, part: AnnouncedPart) -> str | None:
    settings = entity.settings
    if part.name == FADE:
        return "setting"  # it takes a map, so it has no place on the board
    if given := _CATEGORIES.get(str(settings.get("entity_category"))):
        return given
    names = f"{element_of(entity.name)} {settings.get('device_class')}"
    is_technical = entity.component == "update" or (entity.component == "sensor" and _DIAGNOSTIC.search(names))
    if is_technical or settings.get("enabled_by_default") is False:
        return "setting" if part.write else "diagnostic"
    return None


def is_control(entity: Entity) -> bool:
    """Return True if the entity takes commands."""
    if entity.component in ("sensor", "binary_sensor", "event", "device_automation"):
        return False
    return bool(command_topic_keys(entity.settings))


def command_topic_keys(settings: Mapping[str, Any]) -> list[str]:
    """Return the names of the settings that are topics for commands."""
    return [key for key in settings if key.endswith("command_topic") or key == "set_position_topic"]


def is_meant(entity: Entity, levels: tuple[str, ...]) -> bool:
    """Return True if a filter matches one of the entity's topics for values or commands, or if it has none."""
    settings = EntitySettings(entity.settings)
    keys = (key for key in entity.settings if key.endswith("topic") and key != "availability_topic")
    topics = [topic for key in keys for topic in settings.texts(key)]
    return not topics or any(fits(levels, topic) for topic in topics)
