"""Explains why the MQTT broker of a GX device does not let the agent in. Pure.

Two settings of the device decide. *MQTT Access* is ``Settings/Services/MqttLocal``:

========================  ===================  =========================================
MQTT Access               open ports           logins
========================  ===================  =========================================
Off (0)                   none
On (1)                    8883, perhaps 1883   the security profile's password, or tokens
Paired devices only (2)   8883                 tokens
========================  ===================  =========================================

The security profile *Secured* closes port 1883. The third mode came with Venus OS 3.80, and the device switches to it
from *Off* by itself when something is paired, such as a charger. A token is a user ``token/ROLE/ID`` with a password.

The firewall rejects connections to a closed port. The broker answers "not authorized" to every login that it refuses,
so the answer does not tell the cause. The causes that are possible follow from the login that was sent.
"""

from __future__ import annotations

from typing import Final

from kvagents.dbus.access import Address

_TOKEN_PREFIX: Final = "token/"
_PAIRED_ONLY: Final = '"Paired devices only"'


def explain_refused_login(address: Address, user: str | None) -> str:
    """Return the causes and remedies of a refused login. `user` is None if no login was sent."""
    if user is None:
        cause = f"{address} needs a login, and there is no password for it in the secrets file"
    elif user.startswith(_TOKEN_PREFIX):
        return f"{address} refuses the token: it was unpaired, or its user or password is wrong. {_pairing(address)}"
    else:
        cause = f"{address} refuses the login. Check the password in the secrets file"
    if address.transport != "mqtts":  # this port is closed while only tokens are admitted
        return cause
    tokens_only = f"If the GX device's MQTT Access is {_PAIRED_ONLY}, it admits only tokens"
    return f"{cause}. {tokens_only}: set it to On, or use a token. {_pairing(address)}"


def explain_closed_port(address: Address) -> str:
    """Return the settings that close the port of `address`."""
    closed = "A GX device closes this port while its MQTT Access is Off"
    if address.transport == "mqtts":
        return closed
    return f"{closed}. If that is {_PAIRED_ONLY}, or the security profile is Secured, use mqtts:host={address.host}"


def explain_certificate(address: Address) -> str:
    """Return the remedy for a certificate that fails verification."""
    keys = "name a copy of it as ca, and add check_hostname: false"
    return f"A GX device signs its own certificate: below {address} in the secrets file, {keys}"


def _pairing(address: Address) -> str:
    request = f"curl -k -d 'role=kvnode&device_id=house' https://{address.host}/auth/generate-token/"
    storing = "store the answer's token_name as user, with its password"
    return f"To get one, start Pairing mode in Settings > Integrations > MQTT devices, run {request} and {storing}"
