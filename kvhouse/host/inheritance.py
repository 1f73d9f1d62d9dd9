"""Gives the broker of each host that may lead the options of the others, so that it can serve their clients. Pure.

Options are inherited in groups, each from the first host that has it. A host's own options win.

* **Listeners** that other machines reach, unless the host has its own ``listen``, or asks for no password.
* **Logins**, unless the host says whom it admits. Clients without a password are admitted only in a house with an
  ``address``, whose devices cannot choose a host, and only by a host that has no listener of its own.
* **TLS files**, if the host has a TLS listener and no certificate.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

import msgspec

from kvagents.mqtt.ports import PORT, TLS_PORT, WEBSOCKET_PORT
from kvhouse.files.model import House
from kvhouse.host.lineup import BROKER
from kvhouse.host.option_names import normalised
from kvnode.client import Address, AddressError, parse_address

WILDCARDS: Final = ("0.0.0.0", "::")  # noqa: S104  # only compared
LISTENERS: Final = {
    "listen": PORT,
    "tls-listen": TLS_PORT,
    "websocket": WEBSOCKET_PORT,
    "tls-websocket": WEBSOCKET_PORT,
}
"""The broker's options for listeners, with their usual ports."""
TLS_LISTENERS: Final = ("tls-listen", "tls-websocket")
TLS_FILES: Final = ("certfile", "keyfile", "cafile")
LOGIN_FILES: Final = ("users", "acl")
WITHOUT_PASSWORD: Final = ("insecure", "allow-anonymous")
GRANTED_LOGINS: Final = "kv-login"
INHERITED: Final = "inherited"
"""The key in the record of an apply that has the :class:`Inheritance` of each host."""

BrokerOptions = Mapping[str, Any]


class Inheritance(msgspec.Struct, frozen=True, omit_defaults=True):
    """The `options` that a host's broker takes from others. `logins_from` is the host that names its login files."""

    options: dict[str, Any] = {}
    logins_from: str = ""

    def added_to(self, own: BrokerOptions) -> dict[str, Any]:
        """Return all options of the broker, given its `own`, in which ``listen`` has been filled in."""
        options = self.options | dict(own)
        if "listen" in self.options and own["listen"] in (f"127.0.0.1:{PORT}", f"{WILDCARDS[0]}:{PORT}"):
            has_usual_port = any(address.port == PORT for _, address in listeners_in(self.options))
            options["listen"] = self.options["listen"] + ([] if has_usual_port else [own["listen"]])
        return options


def inheritances(house: House) -> dict[str, Inheritance]:
    """Return the inheritance of each host."""
    brokers = {}
    for name, host in house.hosts.items():
        if host.may_lead:
            brokers[name] = normalised(host.servers[BROKER].value) if BROKER in host.servers else {}
    inherited = {name: _inheritance(name, brokers, has_address=bool(house.address)) for name in brokers}
    return dict.fromkeys(house.hosts, Inheritance()) | inherited


def inheritance_in(record: Mapping[str, Any], host: str) -> Inheritance | None:
    """Return a host's inheritance in the record of an apply. Up to release 0.8, a record has none."""
    try:
        return msgspec.convert(record.get(INHERITED, {}).get(host), Inheritance | None)
    except (AttributeError, msgspec.ValidationError):
        return None


def listeners_in(options: BrokerOptions) -> Iterator[tuple[str, Address]]:
    """Yield the option and the address of each listener."""
    for key, port in LISTENERS.items():
        given = options.get(key, [])
        for text in given if isinstance(given, list) else [given]:
            with suppress(AddressError):  # kv plan reports it
                yield key, parse_address(str(text), port)


def off_the_address(house: House) -> Iterator[str]:
    """Yield a warning for each server that listens on one IP address, although the house's moves between hosts."""
    for host in house.hosts.values():
        for server in (BROKER, "web") if house.address and host.may_lead else ():
            item = host.servers.get(server)
            for _, address in listeners_in(normalised(item and item.value)):
                if item is not None and address.host not in WILDCARDS and not address.is_loopback:
                    yield item.where.says(f"to serve the house's address, listen on 0.0.0.0 instead of {address.host}")


def _inheritance(name: str, brokers: Mapping[str, BrokerOptions], *, has_address: bool) -> Inheritance:
    own = brokers[name]
    others = {host: options for host, options in brokers.items() if host != name}
    options = _first(others, ["will-grace"])[1]
    if "listen" not in own and not any(map(own.get, WITHOUT_PASSWORD)):
        portable = {host: _portable(theirs, has_address=has_address) for host, theirs in others.items()}
        options |= _first(portable, LISTENERS)[1]
    if own.keys().isdisjoint(TLS_FILES) and not (options.keys() | own.keys()).isdisjoint(TLS_LISTENERS):
        options |= _first(others, TLS_FILES)[1]
    source = ""
    if own.keys().isdisjoint(("users", "insecure", "cluster-users")):
        source, logins = _first(others, (*LOGIN_FILES, *WITHOUT_PASSWORD, GRANTED_LOGINS))
        if logins and has_address and own.keys().isdisjoint(LISTENERS) and _is_on_all_networks(others[source]):
            options |= logins
        elif not logins.get("insecure") or "users" in logins:
            options |= {key: logins[key] for key in (*LOGIN_FILES, GRANTED_LOGINS) if key in logins}
    options = {key: value for key, value in options.items() if key not in own}
    return Inheritance(options, "" if options.keys().isdisjoint(LOGIN_FILES) else source)


def _first(brokers: Mapping[str, BrokerOptions], keys: Collection[str]) -> tuple[str, dict[str, Any]]:
    """Return the first host that has any of these options, with those that it has."""
    for host, options in brokers.items():
        if group := {key: options[key] for key in keys if options.get(key)}:
            return host, group
    return "", {}


def _portable(options: BrokerOptions, *, has_address: bool) -> dict[str, list[str]]:
    """Return the listeners that another host can open. With a house's address, brokers listen on all addresses."""
    listeners: dict[str, dict[int, str]] = {}
    for key, address in listeners_in(options):
        if address.host in WILDCARDS:
            listeners.setdefault(key, {})[address.port] = str(address)
        elif has_address and not address.is_loopback:
            listeners.setdefault(key, {})[address.port] = f"{WILDCARDS[0]}:{address.port}"
    return {key: list(by_port.values()) for key, by_port in listeners.items()}


def _is_on_all_networks(options: BrokerOptions) -> bool:
    """Return True if a broker of a house with an ``address`` listens on all addresses, as it does by default."""
    if "listen" not in options:
        return True
    return any(key == "listen" and address.host in WILDCARDS for key, address in listeners_in(options))
