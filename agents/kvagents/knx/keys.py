"""Checks the secrets of a bus and loads its keyring, so that a mistake is named before anything connects."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final
from xml.etree.ElementTree import ParseError
from xml.sax import SAXException

import anyio
from xknx.exceptions import CouldNotParseAddress, InvalidSecureConfiguration
from xknx.io import SecureConfig
from xknx.secure.keyring import Keyring, sync_load_keyring
from xknx.telegram import IndividualAddress

from kvagents.framework import Failed, Machine
from kvagents.knx.config import Bus

KEYS: Final = (
    *("keyring", "keyring_password", "individual_address"),
    *("backbone_key", "latency_ms"),
    *("user_id", "user_password", "device_password"),
)
MAX_USER_ID: Final = 127
MAX_LATENCY_MS: Final = 65_535


def secrets_of(bus: Bus, machine: Machine) -> dict[str, Any]:
    """Look up the secrets of a bus, with or without its port, and locate its keyring. Raises :class:`Failed`."""
    secrets = dict(machine.secret(str(bus)) or machine.secret(bus.host or "routing"))
    if "keyring" in secrets:
        secrets["keyring"] = str(machine.secret_file(str(secrets["keyring"])))
    return secrets


def mistake(bus: Bus, problem: str) -> Failed:
    """Return the error for a problem with the secrets of a bus."""
    return Failed("secrets", f"{bus.host or 'routing'} in the secrets file: {problem}")


async def load_keys(bus: Bus, secrets: Mapping[str, Any]) -> SecureConfig:
    """Turn the secrets of a bus into xknx's settings. Raises :class:`Failed`."""
    try:
        _check_names(secrets)
        keys = SecureConfig(
            backbone_key=_backbone_key(secrets),
            latency_ms=_number(secrets, "latency_ms", MAX_LATENCY_MS),
            user_id=_number(secrets, "user_id", MAX_USER_ID),
            user_password=_password(secrets, "user_password"),
            device_authentication_password=_password(secrets, "device_password"),
        )
        if "keyring" in secrets:
            password = str(secrets["keyring_password"])
            keys.keyring = await anyio.to_thread.run_sync(_load_keyring, str(secrets["keyring"]), password)
        if bus.secure:
            _check_ip_secure(bus, keys)
    except ValueError as error:
        raise mistake(bus, str(error)) from None
    return keys


def sender_address(bus: Bus, secrets: Mapping[str, Any]) -> IndividualAddress | None:
    """Return the address from which to send, if the secrets choose one. Raises :class:`Failed`."""
    if "individual_address" not in secrets:
        return None
    is_udp_tunnel = bus.host is not None and bus.transport == "udp" and not bus.secure
    if is_udp_tunnel:
        raise mistake(bus, "a UDP tunnel cannot choose its individual_address; give the bus transport: tcp")
    try:
        return IndividualAddress(str(secrets["individual_address"]))
    except CouldNotParseAddress:
        raise mistake(bus, "expected an individual_address such as 1.1.250") from None


def _check_names(secrets: Mapping[str, Any]) -> None:
    for key, value in secrets.items():
        if key in KEYS:
            continue
        if value is None:  # the key is probably a part of a password
            raise ValueError("a key has no value; put a space after each colon, and a password with a comma in quotes")
        raise ValueError(f"unknown key {key}; valid keys are {', '.join(KEYS)}")
    for key, needed in (("keyring", "keyring_password"), ("keyring_password", "keyring")):
        if key in secrets and needed not in secrets:
            raise ValueError(f"there is a {key}, but no {needed}")


def _check_ip_secure(bus: Bus, keys: SecureConfig) -> None:
    if bus.host is None:
        backbone = None if keys.keyring is None else keys.keyring.backbone
        is_in_keyring = backbone is not None and backbone.decrypted_key is not None
        if keys.backbone_key is None and not is_in_keyring:
            raise ValueError("secure routing needs a backbone_key, or a keyring that has one")
    elif keys.keyring is None and None in (keys.user_id, keys.user_password):
        raise ValueError("a secure tunnel needs keyring and keyring_password, or user_id and user_password")


def _backbone_key(secrets: Mapping[str, Any]) -> str | None:
    if secrets.get("backbone_key") is None:
        return None
    digits = "".join(str(secrets["backbone_key"]).split())
    if not re.fullmatch("[0-9a-fA-F]{32}", digits):
        raise ValueError("expected a backbone_key of 32 hexadecimal digits")
    return digits


def _number(secrets: Mapping[str, Any], key: str, highest: int) -> int | None:
    if secrets.get(key) is None:
        return None
    text = str(secrets[key])
    if not text.isdecimal() or not 1 <= int(text) <= highest:
        raise ValueError(f"expected a {key} from 1 to {highest}")
    return int(text)


def _password(secrets: Mapping[str, Any], key: str) -> str | None:
    if secrets.get(key) is None:
        return None
    password = str(secrets[key])
    try:
        password.encode("latin-1")
    except UnicodeEncodeError:
        raise ValueError(f"the {key} may have only Latin-1 characters") from None
    return password


def _load_keyring(file: str, password: str) -> Keyring:
    try:
        return sync_load_keyring(file, password)
    except OSError as error:
        advice = "put it beside the secrets file, and give only its name"
        raise ValueError(f"the keyring {file} cannot be read ({error.strerror}); {advice}") from None
    except InvalidSecureConfiguration:
        raise ValueError(f"the keyring_password is wrong, or {file} is not as ETS exported it") from None
    except (ParseError, SAXException, ValueError):
        raise ValueError(f"{file} is not a keyring; export one in ETS, as a .knxkeys file") from None
