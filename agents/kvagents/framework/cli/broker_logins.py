"""Logins for gateways and devices at the house's MQTT broker. ``kv mqtt login`` and the page make them."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from itertools import chain, count
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from kvnode.client import Address, Client, Refused, parse_address
from kvnode.client.errors import refused
from kvnode.core.path import Path, Pattern
from kvnode.model.dialling import BROKERS, house_address
from kvnode.model.login_policy import LOGIN_POLICIES, LoginPolicy
from kvnode.service.compose import host_name

if TYPE_CHECKING:
    from kvnode.cli.trust.admin import Admin
    from kvnode.security.trustset import TrustSet

_PORT: Final = 1883
LOOPBACK: Final = "127.0.0.1"
"""The host of a broker that is known only by its published port."""


class Program(NamedTuple):
    """The `topics` that a program uses, or None for the whole tree except ``agent``, and a `settings` template."""

    topics: tuple[str, ...] | None
    settings: str


_FORM: Final = "  Host      {host}\n  Port      {port}\n  User      {user}\n  Password  {password}"
PROGRAMS: Final = {
    "zigbee2mqtt": Program(
        ("zigbee2mqtt", "homeassistant"),
        "# for configuration.yaml\nmqtt:\n  server: mqtt://{host}:{port}\n  user: {user}\n  password: '{password}'\n"
        "homeassistant:\n  enabled: true\navailability:\n  enabled: true",
    ),
    "zwave": Program(
        ("zwave", "homeassistant"),
        f"In Z-Wave JS UI, under Settings, MQTT, turn on Retain and Auth:\n{_FORM}\n"
        "Under Gateway, choose ValueID topics, without node names and locations.\n"
        "Under Home Assistant, turn on MQTT Discovery and Retained discovery, with the prefix homeassistant.",
    ),
    "tasmota": Program(
        ("tasmota", "cmnd", "stat", "tele"),
        "In the device's console:\nBacklog MqttHost {host}; MqttPort {port}; MqttUser {user}; MqttPassword {password}",
    ),
    "shelly": Program(
        ("shellies",),
        f"Under Settings, MQTT, turn on RPC and its status notifications:\n{_FORM}\n  Prefix    shellies/NAME",
    ),
    "owntracks": Program(
        ("owntracks/{user}",),
        f"In the app, add a region called home. For the mode MQTT:\n{_FORM}\n  TLS       {{tls}}\n"
        "For the mode HTTP, give the same user and password, and the page's address followed by api/v1/owntracks.\n"
        "In the house file, the person gets inv: {{owntracks: {user}}}",
    ),
    "homeassistant": Program(None, f"In Home Assistant, add the integration MQTT:\n{_FORM}"),
}


class BrokerLogin(NamedTuple):
    """A new login. `label` revokes it, and `is_local` is True if only this machine reaches the broker."""

    fields: dict[str, Any]
    label: str
    settings: str
    is_local: bool
    keeps_rights: bool
    """True if the user had other rights than the whole tree, and has not been given that."""


async def login_policies(client: Client) -> dict[str, LoginPolicy]:
    """Return the policy of the broker at each node, as far as this user may see them."""
    with suppress(Refused):
        async with client.tree(LOGIN_POLICIES) as rows:
            return {row.node: LoginPolicy.from_value(row.value) async for row in rows}
    return {}


def _other_holder(trust: TrustSet, name: str, *, is_for_a_phone: bool) -> str | None:
    """Say whose a name is, if a program's login must not get its rights."""
    from kvnode.security.people import Holder, holder_of, is_own_program, namesake_of

    namesake = namesake_of(trust, name)
    holder = holder_of(trust, namesake)
    if holder is Holder.GROUP:
        return f"{name} is the name of a group"
    if is_own_program(trust, namesake):
        return f"{namesake} is the account of an agent or a server"
    is_own_phone = is_for_a_phone and namesake == name
    return f"{namesake} is a person's account" if holder is Holder.PERSON and not is_own_phone else None


async def _usable_name(client: Client, trust: TrustSet, program: str, user: str | None, *, is_for_a_phone: bool) -> str:
    """Return a name that is no one else's, and under which the brokers admit a user of the cluster. Raises Refused."""
    policies = await login_policies(client)
    here = policies.get(client.node, LoginPolicy())
    how = f"kv mqtt user add {user or program} --users FILE"
    if not here.cluster_users and (here.names or not here.any_name):
        raise refused("bad_request", f"this host's broker admits only the logins of its password file; use {how}")
    taken = {name for policy in policies.values() for name in policy.names}
    if user in taken:
        raise refused("bad_request", f"{user} is in a broker's password file; choose another name, or use {how}")
    if user:
        if holder := _other_holder(trust, user, is_for_a_phone=is_for_a_phone):
            raise refused("bad_request", f"{holder}; choose another name for the login of {program}")
        return user
    names = chain([program], (f"{program}-{number}" for number in count(2)))
    return next(name for name in names if name not in taken and not _other_holder(trust, name, is_for_a_phone=False))


async def make_login(
    admin: Admin, client: Client, program: str, user: str | None = None, more: Sequence[str] = (), *, tls: bool = False
) -> BrokerLogin:
    """Give `user` a new password, and the rights on a program's topics and on the patterns in `more`.

    Home Assistant gets the whole tree instead, except ``agent`` and ``@``, unless its user has rights already.

    Without `user`, the login is named after the program. Raises Refused if the broker would not admit it, or if `user`
    is a person. Only OwnTracks, which runs on a person's own phone, may share their account.
    """
    from kvnode.cli.trust.accounts import set_user
    from kvnode.security.logins import new_token
    from kvnode.security.statements import GRANT, LOGIN, USER

    is_for_a_phone = program == "owntracks" and not more
    user = await _usable_name(client, admin.trust, program, user, is_for_a_phone=is_for_a_phone)
    topics = PROGRAMS[program].topics
    own_patterns = [Pattern.below(Path(("mqtt", *topic.format(user=user).split("/")))).text for topic in topics or ()]
    rule = (["#"], ["agent.#"]) if topics is None else ([*own_patterns, *more], [])
    async with client.tree(BROKERS) as rows:
        statuses = {row.path: row.value async for row in rows}
    if admin.trust.value(USER, user) is None:
        await set_user(admin, user, {})
    rules = [[*rule, mode] for mode in ("read", "write")]
    granted = (admin.trust.value(GRANT, user) or {}).get("rules", ())
    is_narrowed = bool(granted) and any(wanted not in granted for wanted in rules)
    keeps_rights = topics is None and is_narrowed
    if not keeps_rights:
        await admin.grant(user, rules)
    label = next(f"mqtt-{n}" for n in count(1) if admin.trust.value(LOGIN, f"{user}.mqtt-{n}") is None)
    password, login = new_token()
    await admin.change(LOGIN, f"{user}.{label}", login if tls else login | {"clear": True})

    own = statuses.get(BROKERS / (client.node,), {})
    addresses = [parse_address(text, _PORT) for text in own.get("tls_listen" if tls else "listen", ())]
    address = min(addresses, key=lambda one: one.is_loopback, default=Address("tcp", "::", _PORT))
    host = address.host
    if host in ("::", "0.0.0.0"):  # noqa: S104  # nothing is bound
        host = house_address(statuses.values()) or host_name() or LOOPBACK
    fields = {"host": host, "port": address.port, "user": user, "password": password}
    settings = PROGRAMS[program].settings.format(**fields, tls="on" if tls else "off (the app starts with it on)")
    settings = settings.replace("mqtt://", "mqtts://" if tls else "mqtt://")
    return BrokerLogin(fields, label, settings, address.is_loopback, keeps_rights)
