"""The systemd units of nodes, agents and houses, as text (systemd.service(5), systemd.exec(5)). Pure.

Agents write their last values when they stop, so they must stop before their node. Neither unit knows the name of the
other. Instead, all agents run in one slice, and each node is ordered before that slice, which needs no unit file.
In the same way, the rules have a slice inside that one, and stop before the other agents. As that also makes
them start later, it does not include the page and the recorder, which no rule needs in order to act.
Programs that systemd stops at the same time keep the order themselves; see :mod:`kvnode.service.stop_order`.

A house is one unit, whose supervisor gives each program its user; see :mod:`kvhouse.runtime.privileges`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from kvnode.service.stages import FIRST_TO_STOP, Stage

STATE: Final = "/var/lib/kvnode"
AGENT_STATE: Final = "/var/lib/kvagents"
HOMES: Final = ("/home", "/root", "/run/user")
"""The directories that ``ProtectHome=`` hides."""
HOUSE_MARK: Final = "# Written by `kv up --install`, which also removes it."
HOUSE_PREFIX: Final = "kvhouse-"
HOUSE_RUNTIME: Final = Path("/run/kvhouse")
HOST_VIEW: Final = HOUSE_RUNTIME / "private/host"
"""Where root, and no other user, finds the machine's files from within the sandbox of a house."""
WATCHDOG_S: Final = 30
"""systemd restarts a node whose driver loop has not run for this long."""
PROGRAM_WATCHDOG_S: Final = 8
"""The same for the event loop of any other program."""
SHARED_WATCHDOG_S: Final = 6
"""The same for a node that shares its process. That takes longer to start again."""
PROGRAM_START_S: Final = 300
_MQTT: Final = "mqtt"
"""The kind of the broker, and of the agents that reach their devices through it."""

_PAGE: Final = "web"
_RECORDER: Final = "series"
_PAGE_WEIGHT: Final = "StartupCPUWeight=10"
"""It yields to the others, whose weight is 100, until the boot ends."""

_SANDBOX: Final = (
    "ProtectSystem=strict",
    "PrivateTmp=yes",
    "ProtectControlGroups=yes",
    "ProtectHostname=yes",
    "ProtectKernelLogs=yes",
    "ProtectKernelModules=yes",
    "ProtectKernelTunables=yes",
    "ProtectProc=invisible",
    "RemoveIPC=yes",
)
"""Restrictions for system services only. A user's service manager cannot apply them.

``ProtectClock=`` is left out, because it also forbids reading the clock's state. Setting the clock takes a capability.
"""
ASKS_CLOCK: Final = "SystemCallFilter=adjtimex clock_adjtime clock_adjtime64"
"""Lets a service ask the kernel whether the clock is synchronised. Without ``CAP_SYS_TIME``, these calls only read."""
_UNPRIVILEGED: Final = ("CapabilityBoundingSet=", "AmbientCapabilities=")
_HOUSE: Final = (
    "# The supervisor gives each program a user of its own, without these capabilities.",
    "CapabilityBoundingSet=CAP_SETUID CAP_SETGID CAP_KILL CAP_SYS_CHROOT CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER",
    "# The holder of the house's address keeps these.",
    "CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW",
    f"ReadWritePaths=-{STATE} -{AGENT_STATE}",
    f"RuntimeDirectory=kvnode {HOUSE_RUNTIME.name}",
    "RuntimeDirectoryPreserve=yes",
    "# Folders that separate services have used are links to these.",
    "TemporaryFileSystem=/var/lib/private:ro",
    "BindPaths=-/var/lib/private/kvnode -/var/lib/private/kvagents",
    "# The steward and the backups run as root, and reach the house's folder and the admin key through this.",
    f"TemporaryFileSystem={HOST_VIEW.parent}:ro,mode=0700",
    f"BindPaths=/:{HOST_VIEW}",
)
_HOUSE_CALLS: Final = ("RestrictAddressFamilies=AF_PACKET", "SystemCallFilter=chroot")
"""systemd merges these with the other lines of the same names."""
_BOTH: Final = (
    "NoNewPrivileges=yes",
    "LockPersonality=yes",
    "RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK",
    "RestrictNamespaces=yes",
    "RestrictRealtime=yes",
    "RestrictSUIDSGID=yes",
    "SystemCallArchitectures=native",
    "SystemCallFilter=@system-service",
    ASKS_CLOCK,
    "SystemCallErrorNumber=EPERM",
    "UMask=0077",
)
_NODE: Final = (
    "# A user that exists only while the service runs; all nodes of a machine share it.",
    "DynamicUser=yes",
    "User=kvnode",
    "StateDirectory=kvnode",
    "StateDirectoryMode=0700",
    "RuntimeDirectory=kvnode",
    "RuntimeDirectoryPreserve=yes",
)


@dataclass(frozen=True, slots=True)
class DeviceClass:
    """A class of devices: patterns for their names in /proc/devices, and the group that may open them.

    systemd looks names up when the service starts, and misses drivers that load later. Drivers with a fixed number are
    therefore also allowed by their `majors`, and the kernel `modules` of the others are loaded first.
    """

    names: Sequence[str]
    group: str
    majors: Sequence[int] = ()
    modules: Sequence[str] = ()


DEVICES: Final = {
    "serial": DeviceClass(
        ("ttyUSB", "ttyACM", "ttyAMA", "ttyS", "ttySC", "tty*"),
        "dialout",
        majors=(166, 188, 204),  # ttyACM, ttyUSB, and the UARTs of many boards
        modules=("sc16is7xx",),  # ttySC, the UART on most RS-485 hats
    ),
    "gpio": DeviceClass(("gpiochip",), "gpio"),
}
"""The device classes that an agent can request."""


@dataclass(frozen=True, slots=True)
class Unit:
    """A service that runs the node `name` with `command`.

    `user` selects the user's service manager, which cannot sandbox as much as the system's. `homes` keeps home
    directories readable, because the program is in one. The other fields are as in :class:`AgentUnit`.
    """

    name: str
    command: Sequence[str]
    user: bool = False
    homes: bool = False
    devices: Sequence[str] = ()
    groups: Collection[str] = ()

    @property
    def file_name(self) -> str:
        """The systemd unit name."""
        return f"kvnode-{self.name}.service"

    def text(self) -> str:
        """The unit file."""
        lines = (*_watchdog_lines(WATCHDOG_S), "TimeoutStartSec=infinity", "TimeoutStopSec=30")
        order = ["# Agents start after the node, and stop before it.", f"Before={_agent_slice(user=self.user)}"]
        own = [*_NODE, *_UNPRIVILEGED, *_device_lines(self.devices, self.groups)]
        if self.devices:
            own += [
                "# Give the node any serial key files that root created.",
                "ExecStartPre=+/bin/chown -R --reference=%S/private/kvnode %S/private/kvnode",
            ]
        return _text(self, f"kvnode {self.name}", _origin("kv node"), order, lines, own)


@dataclass(frozen=True, slots=True)
class AgentUnit:
    """A service that runs an agent with its own user and folder.

    It can open only `devices`, which are keys of :data:`DEVICES`. `groups` lists the groups that exist on the machine.
    `by` is the command that installs it. Without a `name`, it is the only agent of its kind on the machine.
    """

    kind: str
    name: str
    command: Sequence[str]
    user: bool = False
    homes: bool = False
    devices: Sequence[str] = ()
    groups: Collection[str] = ()
    by: str = "kv agent"
    after_start: Sequence[str] = ()
    """A command that root runs once the agent has started."""
    environment: Mapping[str, object] = field(default_factory=dict)

    @property
    def folder(self) -> str:
        """The name of its folder below :data:`AGENT_STATE`."""
        return f"{self.kind}-{self.name}" if self.name else self.kind

    @property
    def file_name(self) -> str:
        """The systemd unit name."""
        return f"kvagent-{self.folder}.service"

    def text(self) -> str:
        """The unit file."""
        own = (
            "# A user that exists only while the service runs.",
            "DynamicUser=yes",
            "StateDirectoryMode=0700",
            *_own_folder(self.folder),
            *_device_lines(self.devices, self.groups),
            *_UNPRIVILEGED,
            *([f"ExecStartPost=-+{command_text(self.after_start)}"] if self.after_start else []),
        )
        is_first = Stage.of(self.kind, self.name) is Stage.RULES
        inner = _agent_slice(FIRST_TO_STOP, user=self.user)
        order = [] if is_first or self.kind in (_PAGE, _RECORDER) else [f"Before={inner}"]
        if self.kind == _MQTT and self.name:
            order.append(f"After=kvagent-{_MQTT}.service")
        lines = (
            *_watchdog_lines(PROGRAM_WATCHDOG_S),
            f"TimeoutStartSec={PROGRAM_START_S}",
            "TimeoutStopSec=30",
            f"Slice={inner if is_first else _agent_slice(user=self.user)}",
            *([_PAGE_WEIGHT] if self.kind == _PAGE else []),
            *_environment_lines(self.environment),
        )
        return _text(self, f"kvnode agent {self.kind}/{self.name}".rstrip("/"), _origin(self.by), order, lines, own)


@dataclass(frozen=True, slots=True)
class HouseUnit:
    """The service that runs the host `name` of a house. The other fields are as in :class:`Unit`."""

    name: str
    command: Sequence[str] = ()
    user: bool = False
    homes: bool = False
    environment: Mapping[str, object] = field(default_factory=dict)

    @property
    def devices(self) -> Sequence[str]:
        """All classes, because agents come and go while it runs. Their groups decide who may open a device."""
        return tuple(DEVICES)

    @property
    def file_name(self) -> str:
        """The systemd unit name."""
        return f"{HOUSE_PREFIX}{self.name}.service"

    def text(self) -> str:
        """The unit file."""
        lines = (
            *_environment_lines(self.environment),
            *_watchdog_lines(WATCHDOG_S),
            "TimeoutStartSec=infinity",
            "TimeoutStopSec=60",
            "KillMode=mixed",
            "# A program that runs out of memory takes no other along.",
            "OOMPolicy=continue",
        )
        own = (*_HOUSE, *_device_lines(self.devices, ()))
        return _text(self, f"kvnode house {self.name}", HOUSE_MARK, (), lines, own)


def _environment_lines(environment: Mapping[str, object]) -> list[str]:
    return [f"Environment={quoted(f'{key}={value}')}" for key, value in environment.items()]


def _origin(by: str) -> str:
    return f"# Written by `{by} install`; `{by} uninstall` removes it."


def _watchdog_lines(seconds: int) -> tuple[str, ...]:
    """The default signal would write a core dump, with the program's secrets in it."""
    return "Type=notify", f"WatchdogSec={seconds}", "WatchdogSignal=SIGKILL"


def _own_folder(folder: str) -> list[str]:
    state = f"kvagents/{folder}"
    return [
        f"StateDirectory={state}",
        "# Give the agent any files that root created, such as a key or secrets.yaml.",
        f"ExecStartPre=+/bin/chown -R --reference=%S/private/{state} %S/private/{state}",
    ]


def _while_installed(command: Sequence[str]) -> tuple[str, ...]:
    """Return the lines that skip a user's service once the Debian package, which cannot disable it, is removed."""
    if not command or not command[0].startswith("/opt/kvnode/"):
        return ()
    return ("ConditionPathExists=/opt/kvnode/bin/python",)


def _agent_slice(*inner: str, user: bool) -> str:
    """Return the agents' slice. It is inside the default one, whose resource limits therefore still apply."""
    return "-".join(["app" if user else "system", "kvagents", *inner]) + ".slice"


def _device_lines(devices: Sequence[str], existing_groups: Collection[str]) -> list[str]:
    wanted = [DEVICES[key] for key in devices]
    if not wanted:
        return ["PrivateDevices=yes"]
    groups = [device.group for device in wanted if device.group in existing_groups]
    return [
        "DevicePolicy=closed",
        *(f"DeviceAllow=char-{name} rw" for device in wanted for name in (*device.names, *device.majors)),
        *([f"SupplementaryGroups={' '.join(groups)}"] if groups else []),
    ]


def _text(
    unit: Unit | AgentUnit | HouseUnit,
    title: str,
    origin: str,
    order: Sequence[str],
    lines: Sequence[str],
    own: Sequence[str],
) -> str:
    """Build a unit file. `order` and `lines` apply to every service, and `own` only to a system service."""
    drivers = [f"modprobe@{module}.service" for key in unit.devices for module in DEVICES[key].modules]
    needs = " ".join(["network-online.target", *drivers])
    system = (*own, *_SANDBOX, f"ProtectHome={'read-only' if unit.homes else 'yes'}")
    is_house = isinstance(unit, HouseUnit)
    text = [
        f"{origin} Put changes in a drop-in:",
        f"# systemctl {'--user ' if unit.user else ''}edit {unit.file_name}",
        "[Unit]",
        f"Description={title}",
        *(_while_installed(unit.command) if unit.user else (f"Wants={needs}", f"After={needs}")),
        *order,
        "StartLimitIntervalSec=0",
        "",
        "[Service]",
        f"ExecStart={command_text(unit.command)}",
        f"SyslogIdentifier={unit.file_name.removesuffix('.service')}",
        *lines,
        "Restart=always",
        "RestartSec=2",
        *(() if is_house else ("# Restarting does not fix an invalid configuration.", "RestartPreventExitStatus=2")),
        "",
        *(() if unit.user else system),
        *_BOTH,
        *(_HOUSE_CALLS if is_house and not unit.user else ()),
        "",
        "[Install]",
        f"WantedBy={'default.target' if unit.user else 'multi-user.target'}",
    ]
    return "\n".join(text) + "\n"


def command_text(words: Sequence[str]) -> str:
    """Return a command line for systemd."""
    return " ".join(map(quoted, words))


def quoted(word: str) -> str:
    """Quote one word of a command line for systemd (systemd.service(5), "Command lines")."""
    text = word.replace("\\", "\\\\").replace("%", "%%").replace("$", "$$").replace('"', '\\"').replace("\n", "\\n")
    return f'"{text}"' if not text or any(c in text for c in " \t;'\"\\") else text
