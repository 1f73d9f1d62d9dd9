"""Identify MQTT logins for the broker, adoption and ``kv mqtt login``. Pure.

A login is either the broker's *own*, as from mosquitto's password file, or a user of the cluster. An own login is
limited by the ACL, and by ``--kv-login``. It has nothing to do with a user of the same name, who cannot log in at that
broker.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from kvnode.core.path import Path

LOGIN_POLICIES: Final = Path(("@", "mqtt", "logins"))
NO_LOGIN: Final = "none"
"""The value of ``--kv-login`` that grants ``kv/`` to no login."""


class LoginPolicy(msgspec.Struct, frozen=True, omit_defaults=True):
    """The logins of one broker. By default, it has only the cluster's users."""

    names: tuple[str, ...] = ()
    """The names in its password file."""
    any_name: bool = False
    """True if every client is its own, because it asks for no password, or takes names from certificates."""
    anonymous: bool = False
    cluster_users: bool = True
    acl: str | None = None
    """The text of its ACL file."""
    kv_logins: tuple[str, ...] | None = None
    """Its only own logins that may use the topics below ``kv/``, or None if all may."""

    def is_own(self, user: str) -> bool:
        """Return True for a login of the broker's own. A client without a name has an empty one."""
        return self.any_name or (user in self.names if user else self.anonymous)

    def is_under_acl(self, user: str) -> bool:
        """Return True if the ACL limits a login. Beside a password file, it is for the logins of that file."""
        is_beside_file = bool(self.names) and self.cluster_users and not self.is_own(user)
        return self.acl is not None and not is_beside_file

    def withholds_values(self, user: str) -> bool:
        """Return True if an own login has no grant for the topics below ``kv/``."""
        return self.kv_logins is not None and user not in self.kv_logins

    def value(self) -> Any:
        """Return the value of its entry."""
        return msgspec.json.decode(msgspec.json.encode(self))

    @classmethod
    def from_value(cls, value: Any) -> LoginPolicy:
        """Parse an entry. A missing or invalid one gives no login any right."""
        try:
            return msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return cls()
