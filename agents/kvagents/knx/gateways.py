"""Finds KNX/IP gateways, asks what they support, and explains why one has refused a tunnel."""

from __future__ import annotations

import socket
from contextlib import suppress
from typing import Final

import anyio
from xknx import XKNX
from xknx.exceptions import InvalidSecureConfiguration, IPSecureError, RequestResponseError, XKNXException
from xknx.io import DEFAULT_MCAST_GRP, GatewayDescriptor, GatewayScanner
from xknx.io.self_description import request_description
from xknx.io.util import get_local_ips, validate_ip
from xknx.knxip import ErrorCode

from kvagents.framework import Failed, TurnedAway
from kvagents.knx.config import DEFAULT_PORT, Bus
from kvagents.knx.keys import mistake
from kvnode.transport.names import why_unresolved

FIND_S: Final = 3
"""A search is a multicast with no last answer, so it always takes this long. This is xknx's default."""
_FULL: Final = (
    ErrorCode.E_NO_MORE_CONNECTIONS,
    ErrorCode.E_NO_MORE_UNIQUE_CONNECTIONS,
    ErrorCode.E_CONNECTION_IN_USE,
)
_WRONG_TUNNEL: Final = (ErrorCode.E_AUTHORISATION_ERROR, ErrorCode.E_NO_TUNNELLING_ADDRESS)


async def scan() -> list[GatewayDescriptor]:
    """Search for gateways by multicast. A host without a route for that searches on each of its networks."""
    gateways: dict[tuple[str, int], GatewayDescriptor] = {}

    async def search_from(local_ip: str) -> None:
        with suppress(XKNXException, OSError):  # the interface is down
            for gateway in await GatewayScanner(XKNX(), local_ip, timeout_in_seconds=FIND_S).scan():
                gateways[gateway.ip_addr, gateway.port] = gateway

    async with anyio.create_task_group() as tasks:
        for local_ip in _local_ips():
            tasks.start_soon(search_from, local_ip)
    return [gateways[place] for place in sorted(gateways)]


def _local_ips() -> list[str]:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((DEFAULT_MCAST_GRP, DEFAULT_PORT))  # this only looks up the route
        except OSError:
            return [str(address.ip) for address in get_local_ips()]
        return [probe.getsockname()[0]]


async def describe(bus: Bus) -> GatewayDescriptor | None:
    """Ask the gateway of a bus what it supports. Returns None if it does not answer."""
    if bus.host is None:
        return None
    try:
        return await request_description(await validate_ip(bus.host), bus.port, bus.local_ip)
    except (XKNXException, OSError):
        return None


async def explain(bus: Bus, error: Exception, *, has_secrets: bool) -> Failed:
    """Return the error for a connection that xknx could not open."""
    cause = error.__cause__
    status = cause.error_code if isinstance(cause, RequestResponseError) else None
    if isinstance(cause, IPSecureError):
        key = "device_password" if "MAC" in str(cause) else "user_id or user_password"
        return mistake(bus, f"the {key} is not that of the gateway, or the keyring is out of date")
    full = TurnedAway("unreachable", f"the KNX gateway {bus} has no free tunnel")
    if status in _FULL:
        return full
    gateway = await describe(bus) if has_secrets or status is not None else None
    if gateway is not None:
        if gateway.tunnelling_requires_secure and not bus.secure:
            advice = "put its keyring in the secrets file, and set secure: true (for kv knx, use --secrets)"
            return Failed("secrets", f"the KNX gateway {bus} demands KNX IP Secure; {advice}")
        if bus.secure and not gateway.supports_secure:
            advice = "remove secure: true, since the keyring in the secrets file works without it"
            return Failed("secrets", f"the KNX gateway {bus} does not offer KNX IP Secure; {advice}")
        tunnels = gateway.tunnelling_slots.values()
        if tunnels and not any(tunnel.free for tunnel in tunnels):
            return full
    if status in _WRONG_TUNNEL:
        return mistake(bus, "the gateway does not grant this tunnel; check user_id and individual_address")
    if isinstance(error, InvalidSecureConfiguration):
        return mistake(bus, f"the keyring does not fit the gateway: {error}")
    if bus.host is not None and (reason := await why_unresolved(bus.host)):
        return Failed("unreachable", reason)
    message = f"KNX {bus}: {str(error) or 'no answer'}"
    if status is ErrorCode.E_CONNECTION_TYPE and not bus.secure:
        message += "; if the gateway demands keys, give the bus secure: true"
    return Failed("unreachable", message)
