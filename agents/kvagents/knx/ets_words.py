"""The words with which electricians name group addresses: German and English, and more languages for sensors. Pure."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable
from difflib import get_close_matches
from functools import lru_cache
from typing import Final

STATUS: Final = "status"
SHORT_WORD: Final = 6
_SPELLING: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue", "ß": "ss"})
_LONG: Final = "(?:status(?:meldung|objekt)?|rueckmeld(?:ung(?:en)?|e)|zustand)"
_STATUS: Final = re.compile(f"{_LONG}|states?|stat|staus|rm|rueckm|feedbacks?|fb|info")
_COMPOUND: Final = re.compile(f"{_LONG}(.{{3,}})|(.{{3,}}?)s?{_LONG}")
_PHRASES: Final = {
    "schalten": r"(?:ein|an|on)\W?(?:aus|off)|e/a|i/o",
    "fahren": r"au[fs]\W?(?:ab|zu)|up\W?down|hoch\W?runter",
    "dimmen": r"heller\W?dunkler",
    "helligkeit": r"(?:dimm?(?:en|ing)?\W?abs\w*|abs\w*\W?dimm?(?:en|ing)?)",
    "farbtemperatur": r"colou?r\W?temp\w*",
    "sollwertverschiebung": r"(?:soll\w*|set\W?point)\W(?:value\W)?(?:offset|korrektur|anpassung|adjustment)",
    "soll": r"set\Wpoint",
}
_PHRASE: Final = re.compile("|".join(rf"\b(?P<{word}>{pattern})\b" for word, pattern in _PHRASES.items()))
_PURPOSES: Final = {
    "switch": "schalten|schalt|sch|switch|switching|sw|ea",
    "dim": "dimmen|dimm|dim|dimming",
    "brightness": "helligkeit|helligkeitswert|dimmwert|brightness",
    "value": "werte?|values?",
    "colour_temp": "farbtemperatur",
    "colour": "farbe|colou?r|rgb",
    "move": "fahren|fahrt|bewegen|move|movement|langzeit\\w*|lz|long",
    "stop": "stopp?|step|schritt|kurzzeit\\w*|kz|short",
    "position": "position(?:en)?|pos|hoehe|height|behanghoehe",
    "tilt": "lamelle\\w*|slats?|tilt|angle|winkel",
    "temperature": "(?:ist|raum)?temp(?:eratur|erature|eraturen|eraturmesswert)?|istwert",
    "setpoint": "(?:basis|komfort|raum|temperatur)?soll(?:werte?|temperatur(?:en)?|temp)?(?:vorgabe)?|"
    "setpoints?|target",
    "shift": "(?:soll(?:wert|temperatur)?|temperatur)?verschiebung(?:en)?|sollwert(?:korrektur|offset|anpassung)|shift",
    "mode": "betriebsart(?:vorwahl)?|betriebsmodus|modus|mode|hvac",
    "valve": "stellwert|stellgroesse|ventil|valve|variable",
    "actual": "ist|aktuell\\w*|actual|current",
    "filler": "absolute?|abs|relative?|rel|operation|operating|setzen|set|cmd|command|befehl|control|anfahren",
}
_PURPOSE: Final = re.compile("|".join(f"(?P<{name}>{pattern})" for name, pattern in _PURPOSES.items()))
_TRADES: Final = {
    "other": "steckdose|socket|outlet|luefter|lueftung|ventilat|^fans?$|pump",
    "light": "licht|leucht|lamp|light|^spots?$|^leds?$|strahler|dimm",
    "cover": "jalousie|roll+aden|rollo|raffstore|markise|beschattung|behang|sonnenschutz|"
    "blind|shutter|shad|awning|curtain",
    "climate": "heiz|heat|klima|climate|thermostat|^rtr$|^fbh$",
}
_TRADE: Final = {name: re.compile(pattern) for name, pattern in _TRADES.items()}
_SPECIAL: Final = re.compile(
    "sperr|^(?:b?lock|inhibit|disabl|enabl|forc)|zwang|freigabe|alarm|stoerung|fehler|error|fault|szene|scene|"
    "verschiebung|shift|offset|kontakt|contact|praesenz|presence|motion|melder|^tag$|nacht$|^night$"
)
_SENSOR: Final = re.compile(
    "^bewegung|praesenz|anwesen|melder$|^melden|^bwm$|^pm$|^pir$|kontakt|^reed|sen[sz]or|"
    "fuehler|alarm$|leckage|^regen$|"
    "motion|presen[cz]|occupan|detect|contact|^leak|^smoke|^rain$|"
    "beweging|aanwezig|movimiento|rilevator|pritomnost|pohyb|obecnos|czujnik|bevegelse|roerelse|naervaro"
)
_SETTING: Final = re.compile(
    "sperr|^(?:b?lock|inhibit|disabl|enabl|forc)|zwang|freigabe|reset|ruecksetz|loesch|quitt|^leds?$|test"
)
_COMFORT: Final = re.compile("^bas(?:is|e$|ic$)|^[kc]omfort")
_BASE: Final = re.compile(f"{_COMFORT.pattern}|^standby|^eco|^nacht|^night|^frost|^hitze")
_EFFECTIVE: Final = re.compile(
    "akt|aktive[rs]?|active|wirksame?[rs]?|effektive?[rs]?|effective|momentane?[rs]?|anzeige"
)
_PRESET: Final = re.compile("vorgabe|vorgeben|^(?:setzen|set|preset|cmd|command|befehl)$")
_DIRECTION: Final = re.compile("manuelle?|manual|senden|send|empfangen|receive|vorgeben|vorgabe")
_ROOM: Final = re.compile(r"(?i)(?<=\+)rm|(?<![^\W_])rm(?=\d)")
"""In the reference designations of electrical plans, +RM2 is room 2. Elsewhere, RM is short for Rückmeldung."""


@lru_cache(4096)
def words(name: str) -> tuple[str, ...]:
    """Split a name into words in one spelling. Every way to say "status" becomes :data:`STATUS`."""
    text = re.sub(r"(?<=[a-zäöü])(?=[A-ZÄÖÜ])|_", " ", _ROOM.sub("raum", name)).lower().translate(_SPELLING)
    text = "".join(letter for letter in unicodedata.normalize("NFD", text) if not unicodedata.combining(letter))
    found: list[str] = []
    for word in re.findall(r"[^\W\d]+|\d+", _PHRASE.sub(lambda match: match.lastgroup or "", text)):
        if _STATUS.fullmatch(word):
            found.append(STATUS)
        elif compound := _COMPOUND.fullmatch(word):
            found += [compound[1] or compound[2], STATUS]
        else:
            found.append(word)
    return tuple(found)


def _purpose(word: str) -> str | None:
    match = _PURPOSE.fullmatch(word)
    return None if match is None else match.lastgroup


def purposes(name: str) -> set[str]:
    """Return what a name says about the purpose of its address, such as ``switch`` or ``position``."""
    return {purpose for word in words(name) if (purpose := _purpose(word))}


def subject(name: str, below: str = "") -> tuple[str, ...]:
    """Return the words that name the thing itself: "Hall light" for "Hall light switch status".

    Names often repeat the purpose of the group that they are `below`, and a typing error in it gets copied.
    """
    repeated = [word for word in words(below) if _purpose(word) and len(word) > SHORT_WORD]
    own = (word for word in words(name) if word != STATUS and _purpose(word) is None)
    return tuple(word for word in own if not get_close_matches(word, repeated, cutoff=0.9))


def title(name: str) -> str:
    """Like :func:`subject`, in the spelling of the name."""
    pieces = r"[\s_.:-]*(\([^()]*\)|[^\s_.:-]+)"
    return re.sub(pieces, lambda piece: piece[0] if subject(piece[1]) else "", name).strip(" _.:-")


def trade(names: Iterable[str]) -> str | None:
    """Return ``light``, ``cover``, ``climate`` or ``other`` for the first of these names that reveals it."""
    for name in names:
        for found, pattern in _TRADE.items():
            if any(pattern.search(word) for word in words(name)):
                return found
    return None


def is_sensor(name: str) -> bool:
    """Return True for a name such as "Hall motion" or "Window contacts"."""
    return any(_SENSOR.search(word) for word in words(name))


def is_setting(name: str) -> bool:
    """Return True for the inputs that even a sensor has, such as its lock."""
    return any(_SETTING.search(word) for word in words(name))


def is_special(name: str) -> bool:
    """Return True for locks, alarms, sensors and other addresses that only resemble the parts of a device."""
    return any(_SPECIAL.search(word) for word in words(name))


def is_base_setpoint(name: str) -> bool:
    """Return True for the setpoint of a single operating mode, or the base of all of them."""
    return any(_BASE.search(word) for word in words(name))


def is_comfort(word: str) -> bool:
    """Return True for a word that names the setpoint from which those of the other modes follow."""
    return bool(_COMFORT.search(word))


def is_effective_setpoint(name: str) -> bool:
    """Return True for a name such as "Effective setpoint", which only reports."""
    return any(_EFFECTIVE.fullmatch(word) for word in words(name))


def is_preset(name: str) -> bool:
    """Return True for a name such as "Sollwert vorgeben", which takes commands."""
    return any(_PRESET.search(word) for word in words(name))


def is_about_setpoint(word: str) -> bool:
    """Return True for a word that describes a setpoint or its shift, and so does not name the thermostat."""
    return bool(_EFFECTIVE.fullmatch(word) or _DIRECTION.fullmatch(word))
