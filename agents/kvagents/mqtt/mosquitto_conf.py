"""Translates mosquitto.conf into ``kv mqtt serve`` options and bridges for the ``mqtt`` agent. Pure."""

from __future__ import annotations

import posixpath
import shlex
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from kvagents.mqtt.mosquitto_listeners import Listener, Security, differences, listener_options, shared_security
from kvagents.mqtt.mosquitto_plugins import Plugins
from kvagents.mqtt.mosquitto_values import value_of
from kvagents.mqtt.ports import PORT
from kvnode.data.text.encodings import NotText, decode_text
from kvnode.model.login_policy import NO_LOGIN

NOT_NEEDED: Final = frozenset(
    {
        "allow_zero_length_clientid", "autosave_interval", "autosave_on_changes",
        "bridge_attempt_unsubscribe", "bridge_outgoing_retain", "bridge_protocol_version", "cleansession",
        "connection_messages", "idle_timeout", "keepalive_interval", "local_clientid", "log_dest", "log_timestamp",
        "log_timestamp_format", "log_type", "max_inflight_bytes", "max_inflight_messages", "notification_topic",
        "notifications", "notifications_local_only", "persistence", "persistence_file", "pid_file", "protocol",
        "restart_timeout", "retain_available", "set_tcp_nodelay", "start_type", "sys_interval",
        "threshold", "try_private", "upgrade_outgoing_qos", "use_username_as_clientid", "user"
    }
)  # fmt: skip
"""Settings that are ignored, because this broker does not need them."""
_FIXED: Final = {
    "allow_zero_length_clientid": ("true", "clients without an id are always admitted"),
    "bridge_outgoing_retain": ("true", "a bridge always passes on the retain flag"),
    "notifications": ("false", "a bridge reports its state in kv errors, not on a topic"),
    "notification_topic": ("", "a bridge reports its state in kv errors, not on a topic"),
    "retain_available": ("true", "messages can always be retained"),
    "start_type": ("automatic", "a bridge is always connected"),
    "upgrade_outgoing_qos": ("false", "the QoS of a message is never raised"),
    "use_username_as_clientid": ("false", "clients keep their own ids"),
}
"""The one value that this broker can reproduce for each of these settings, and the reason."""
_BRIDGE_FILES: Final = {"bridge_cafile": "ca", "bridge_certfile": "certificate", "bridge_keyfile": "key"}
_RESTRICTIONS: Final = frozenset(
    {"bind_interface", "capath", "crlfile", "enable_proxy_protocol", "mount_point", "psk_hint"}
)
"""Settings of a listener that this broker lacks. Without them, it would let more clients in, or let them see more."""
_PSK: Final = "bridge_psk"
_LOGIN: Final = "login"
"""Holds a bridge's login during parsing, because its address may come later in the file."""


@dataclass
class Imported:
    """The settings imported from a file."""

    serve: list[str] = field(default_factory=list)
    """Options of ``kv mqtt serve``."""
    bridges: dict[str, dict[str, Any]] = field(default_factory=dict)
    """Entries below the agent, by name."""
    secrets: dict[str, dict[str, str]] = field(default_factory=dict)
    """Logins and certificate files for remote brokers, for the secrets file."""
    acl_files: list[str] = field(default_factory=list)
    not_taken: list[tuple[int, str, str]] = field(default_factory=list)
    """The line number, name and reason for each setting that was not imported."""
    persistence: dict[str, str] = field(default_factory=dict)
    """The settings that say if and where mosquitto saves its messages."""

    @property
    def database(self) -> str | None:
        """The file in which mosquitto saves its retained messages, if there is a known one."""
        name = self.persistence.get("persistence_file", "mosquitto.db")
        file = posixpath.join(self.persistence.get("persistence_location", ""), name)
        return file if self.persistence.get("persistence") == "true" and posixpath.isabs(file) else None


Folder = Callable[[str], Mapping[str, bytes]]
"""Returns the configuration files in a folder by name. Raises OSError."""


def _settings(
    data: bytes, found: Imported, folder: Folder | None, where: str = ""
) -> Iterator[tuple[int, str, str, str]]:
    """Yield the line number, label, key and value of each setting, with included files in their place."""
    try:
        text = decode_text(data)
    except NotText as error:
        raise ValueError(f"line {error.line}{where}: {error.problem}") from None
    for number, line in enumerate(text.splitlines(), 1):
        key, _, value = line.replace("\t", " ").strip().partition(" ")
        value = value.strip()
        if not key or key.startswith("#"):
            continue
        if not value:
            found.not_taken.append((number, key + where, "it has no value"))
        elif key == "include_dir" and folder is not None:
            try:
                for name, included in sorted(folder(value).items(), key=lambda file: file[0].lower()):
                    yield from _settings(included, found, None, f" in {name}")
            except OSError as error:
                found.not_taken.append((number, key, f"{error.filename}: {error.strerror}"))
        else:
            try:
                yield number, key + where, key, value_of(key, value)
            except ValueError as error:
                raise ValueError(f"line {number}{where}: {key}: {error}") from None


def read_conf(data: bytes, folder: Folder | None = None) -> Imported:
    """Parse a configuration file and those that it includes. Raises ValueError if mosquitto would refuse one."""
    found = Imported()
    listeners: list[Listener] = []
    listener = default = Listener(str(PORT))
    is_per_listener = False
    plugins = Plugins()
    bridge: dict[str, Any] | None = None
    for number, label, key, value in _settings(data, found, folder):
        if key in _FIXED:
            if value != _FIXED[key][0]:
                found.not_taken.append((number, label, _FIXED[key][1]))
        elif key == "per_listener_settings":
            is_per_listener = value == "true"
        elif key == "connection":
            bridge = found.bridges[value] = {"topics": []}
        elif bridge is not None and _of_bridge(bridge, found, key, value):
            continue
        elif key in ("port", "bind_address"):
            default.port, default.address = (value, default.address) if key == "port" else (default.port, value)
            if default not in listeners:
                listeners.append(default)
        elif key == "listener":
            port, _, address = value.partition(" ")
            listener = Listener(port, address.strip(), Security() if is_per_listener else default.security)
            listeners.append(listener)
        elif not (
            _of_listener(listener, key, value)
            or _of_broker(found, key, value)
            or plugins.read(key, value, listener, is_per_listener=is_per_listener)
        ):
            found.not_taken.append((number, label, _why(key)))
    listeners = listeners or _local_listeners(found, Security() if is_per_listener else default.security)
    _finish_logins(listeners, plugins)
    _leave_out_weakened(found, listeners)
    _take_listeners(found, listeners)
    for name in [name for name, entry in found.bridges.items() if "bridge" not in entry or not entry["topics"]]:
        del found.bridges[name]
        found.not_taken.append((0, f"connection {name}", "it has no address, or no topics"))
    for entry in found.bridges.values():
        if secret := entry.pop(_LOGIN, None):
            found.secrets[entry["bridge"]] = secret
    return found


def _finish_logins(listeners: list[Listener], plugins: Plugins) -> None:
    for listener in listeners:
        plugins.apply_to(listener)
        if listener.allow_anonymous is not None:
            listener.security = replace(listener.security, allow_anonymous=listener.allow_anonymous)


def _leave_out_weakened(found: Imported, listeners: list[Listener]) -> None:
    """Remove the listeners and bridges that would be less protected here."""
    for portless in [listener for listener in listeners if not listener.port.isdecimal() or listener.port == "0"]:
        listeners.remove(portless)
        why = "Unix sockets are not supported" if portless.port == "0" else "that is not a port"
        found.not_taken.append((0, f"listener {portless.port}", why))
    for weakened in [listener for listener in listeners if listener.unmet()]:
        listeners.remove(weakened)
        found.not_taken.append((0, f"listener {weakened.port}", f"it needs {', '.join(weakened.unmet())}"))
    for name in [name for name, entry in found.bridges.items() if _PSK in entry]:
        del found.bridges[name]
        found.not_taken.append((0, f"connection {name}", _why("psk")))


def _local_listeners(found: Imported, security: Security) -> list[Listener]:
    """Without a listener, mosquitto serves this machine, and admits anonymous clients."""
    if security.allow_anonymous is False:
        why = f"without one, some releases ignore allow_anonymous false; add listener {PORT} localhost"
        found.not_taken.append((0, "listener", why))
    security.allow_anonymous = security.allow_anonymous is not False
    return [Listener(str(PORT), address, security) for address in ("127.0.0.1", "::1")]


def _take_listeners(found: Imported, listeners: list[Listener]) -> None:
    """Add the options for addresses and logins, and note each listener that they do not reproduce."""
    shared = shared_security(listeners)
    found.not_taken += dict.fromkeys((0, f"listener {listener.port}", why) for listener, why in differences(listeners))
    found.serve = listener_options(listeners) + found.serve
    if shared.password_file:
        found.serve += ["--users", shared.password_file]
    if shared.acl_file:
        found.serve += ["--acl", shared.acl_file]
        found.acl_files.append(shared.acl_file)
    if shared.allow_anonymous and shared.password_file:
        found.serve.append("--allow-anonymous")
    elif shared.allow_anonymous and all(listener.is_local for listener in listeners):
        found.not_taken.append((0, "allow_anonymous", "on loopback, only a secured cluster needs --insecure for it"))
    elif shared.allow_anonymous:
        found.serve.append("--insecure")
    found.serve += ["--kv-login", NO_LOGIN]


def _of_bridge(bridge: dict[str, Any], found: Imported, key: str, value: str) -> bool:
    """Apply a bridge setting. Return False if `key` is not one."""
    if key in ("address", "addresses"):
        first, *others = value.split()
        bridge["bridge"] = first
        for other in others:
            found.not_taken.append((0, f"{key} {other}", "a bridge has one address"))
    elif key == "topic":
        bridge["topics"].append(value)
    elif key in ("remote_clientid", "clientid"):
        bridge["client_id"] = value
    elif key in ("remote_username", "username", "remote_password", "password"):
        secret = bridge.setdefault(_LOGIN, {})
        secret["user" if key.endswith("username") else "password"] = value
    elif key in _BRIDGE_FILES:
        bridge["tls"] = True
        bridge.setdefault(_LOGIN, {})[_BRIDGE_FILES[key]] = value
    elif key == _PSK:
        bridge[_PSK] = True
    elif key == "bridge_tls_use_os_certs":
        bridge |= {"tls": True} if value == "true" else {}
    elif key == "bridge_capath":
        bridge["tls"] = True
        found.not_taken.append((0, key, "a bridge trusts the system's CAs, or the ca in the secrets file"))
    else:
        return False
    return True


def _of_listener(listener: Listener, key: str, value: str) -> bool:
    """Apply a listener setting. Return False if `key` is not one."""
    if key == "protocol" and value == "http_api":
        listener.restrictions.add("protocol http_api")
    elif key == "protocol":
        listener.websocket = value == "websockets"
    elif key in ("certfile", "keyfile", "cafile"):
        listener.tls[key] = value
    elif key == "require_certificate":
        listener.requires_certificate = value == "true"
    elif key == "use_identity_as_username":
        listener.names_by_certificate = value == "true"
    elif key == "socket_domain":
        listener.domain = value
    elif key == "password_file":
        listener.security.password_file = value
    elif key == "acl_file":
        listener.security.acl_file = value
    elif key == "allow_anonymous":
        listener.security.allow_anonymous = value == "true"
    elif key == "listener_allow_anonymous":
        listener.allow_anonymous = value == "true"
    elif key in _RESTRICTIONS:
        listener.restrictions.add(key)
    else:
        return False
    return True


def _of_broker(found: Imported, key: str, value: str) -> bool:
    """Apply or ignore a global setting. Return False if `key` is unsupported."""
    if key.startswith("persistence"):
        found.persistence[key] = value
    if key == "persistence_location":
        found.serve += ["--data", value.rstrip("/") + "/kvnode"]
    return key == "persistence_location" or key in NOT_NEEDED


def _why(key: str) -> str:
    if key.startswith(("auth_", "plugin", "global_plugin")):
        return "plug-ins are not supported, except for those for password and ACL files"
    if key.startswith("psk"):
        return "TLS works with certificates only"
    if key.startswith("max_") or key.endswith(("_limit", "_expiration")):
        return "this broker's limits are fixed"
    if key == "include_dir":
        return "only the main file can include others"
    return "unknown setting"


def command_line(found: Imported) -> str:
    """Return the ``kv mqtt serve`` command that is equivalent to the file."""
    return shlex.join(["kv", "mqtt", "serve", *found.serve])
