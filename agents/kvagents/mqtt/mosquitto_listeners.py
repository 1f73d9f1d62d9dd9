"""The listeners of mosquitto 2, and who gets in at each (mosquitto.conf(5)). Pure.

This broker has one set of logins and certificates for all its listeners. :func:`differences` says where that would
admit other clients than mosquitto does.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from kvnode.data.text.host_port import join_host
from kvnode.transport.address import Address

_ALL_OF_IPV4: Final = "0.0.0.0"  # noqa: S104  # nothing is bound
_ALL: Final = "::"
"""To this broker, that includes IPv4. To mosquitto, it does not."""


@dataclass
class Security:
    """The settings that ``per_listener_settings`` gives to each listener."""

    password_file: str = ""
    acl_file: str = ""
    allow_anonymous: bool | None = None


@dataclass(eq=False)
class Listener:
    """A ``listener`` and its settings."""

    port: str
    address: str = ""
    security: Security = field(default_factory=Security)
    domain: str = ""
    websocket: bool = False
    allow_anonymous: bool | None = None
    """Its ``listener_allow_anonymous``, which overrides the general setting."""
    tls: dict[str, str] = field(default_factory=dict)
    requires_certificate: bool = False
    names_by_certificate: bool = False
    restrictions: set[str] = field(default_factory=set)

    @property
    def host(self) -> str:
        """The address on which this broker listens in its place."""
        return self.address or (_ALL_OF_IPV4 if self.domain == "ipv4" else _ALL)

    @property
    def is_local(self) -> bool:
        """True if only this machine reaches it."""
        return Address("tcp", self.host).is_loopback

    @property
    def files(self) -> dict[str, str]:
        """The files that it uses for TLS."""
        if "certfile" not in self.tls:
            return {}
        return {key: file for key, file in self.tls.items() if key != "cafile" or self.requires_certificate}

    @property
    def option(self) -> str:
        """The option of ``kv mqtt serve`` for a listener of its kind."""
        return f"--{'tls-' if self.files else ''}{'websocket' if self.websocket else 'listen'}"

    def unmet(self) -> list[str]:
        """Return the restrictions that are in effect."""
        return sorted(self.restrictions - (set() if self.requires_certificate else {"capath", "crlfile"}))


def _has_twin(listener: Listener, listeners: Sequence[Listener], host: str) -> bool:
    return any((other.port, other.option, other.host) == (listener.port, listener.option, host) for other in listeners)


def _shared_files(listeners: Sequence[Listener]) -> dict[str, str]:
    return max(
        (listener.files for listener in listeners), key=lambda files: ("cafile" in files, bool(files)), default={}
    )


def shared_security(listeners: Sequence[Listener]) -> Security:
    """Return the one set of logins for all listeners. In doubt, it admits fewer clients."""
    all_settings = [listener.security for listener in listeners]
    by_password = [listener.security for listener in listeners if not listener.names_by_certificate]
    return Security(
        next((security.password_file for security in all_settings if security.password_file), ""),
        next((security.acl_file for security in all_settings if security.acl_file), ""),
        bool(by_password) and all(security.allow_anonymous for security in by_password),
    )


def listener_options(listeners: Sequence[Listener]) -> list[str]:
    """Return the options of ``kv mqtt serve`` for the addresses and certificates."""
    words = []
    for listener in listeners:
        if not (listener.host == _ALL_OF_IPV4 and _has_twin(listener, listeners, _ALL)):
            words += [listener.option, join_host(listener.host, int(listener.port))]
    return words + [word for key, file in _shared_files(listeners).items() for word in (f"--{key}", file)]


def differences(listeners: Sequence[Listener]) -> Iterator[tuple[Listener, str]]:
    """Yield each listener at which this broker would admit other clients, with the reason."""
    shared = shared_security(listeners)
    files = _shared_files(listeners)
    for listener in listeners:
        is_only_ipv6 = listener.address == _ALL or (not listener.address and listener.domain == "ipv6")
        if is_only_ipv6 and not _has_twin(listener, listeners, _ALL_OF_IPV4):
            yield listener, "it has only IPv6, and this broker would add IPv4"
        elif why := _of_certificates(listener, files) or _of_logins(listener, shared):
            yield listener, why


def _of_certificates(listener: Listener, shared: dict[str, str]) -> str | None:
    own = listener.files
    security = listener.security
    if own and "cafile" in shared and "cafile" not in own:
        return "its clients would need a certificate, because require_certificate applies to all TLS listeners here"
    if own and own != shared:
        return "it has certificates of its own, and all TLS listeners share theirs here"
    looks_at_names = security.password_file or security.acl_file or not security.allow_anonymous
    if "cafile" in own and looks_at_names and not listener.names_by_certificate:
        return "a certificate alone would admit a client, under the name in it, as with use_identity_as_username"
    if listener.names_by_certificate and "cafile" not in own:
        return "it has use_identity_as_username without require_certificate"
    return None


def _of_logins(listener: Listener, shared: Security) -> str | None:
    own = listener.security
    if own.acl_file != shared.acl_file:
        return f"all listeners would share the acl_file {shared.acl_file}"
    if "cafile" in listener.files:
        return None
    if own.allow_anonymous and not shared.allow_anonymous:
        return "its anonymous clients would be locked out, because all listeners share their logins here"
    if own.password_file != shared.password_file:
        return f"all listeners would share the password_file {shared.password_file}"
    if not (own.password_file or own.allow_anonymous):
        return "it admits nobody, since it has neither password_file nor allow_anonymous true"
    return None
