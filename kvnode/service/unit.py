"""The systemd units of nodes and agents, as text (systemd.service(5), systemd.exec(5)). Pure.

Agents write their last values when they stop, so they must stop before their node. Neither unit knows the name of the
other. Instead, all agents run in one slice, and each node is ordered before that slice, which needs no unit file.
In the same way, the rules have a slice inside that one, and stop before the other agents. As that also makes
them start later, it does not include the page and the recorder, which no rule needs in order to act.
Programs that systemd stops at the same time keep the order themselves; see :mod:`kvnode.service.stop_order`.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from kvnode.service.stages import FIRST_TO_STOP, Stage

STATE: Final = "/var/lib/kvnode"
AGENT_STATE: Final = "/var/lib/kvagents"
HOMES: Final = ("/home", "/root", "/run/user")
"""The directories that ``ProtectHome=`` hides."""
HOUSE_MARK: Final = "# Written by `kv up --install`, which also removes it."
TAKES_TURNS: Final = "# Its rules stop before the other services, and its node after them. It sees to that itself."
"""Marks the unit of a node that shares its process with rules."""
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
_STEWARD_WEIGHT: Final = "StartupCPUWeight=1"
"""These yield to the others, whose weight is 100, until the boot ends. The steward competes with all agents as one."""

_SANDBOX: Final = (
    "CapabilityBoundingSet=",
    "AmbientCapabilities=",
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
_FOR_ADDRESSES: Final = (
    "CapabilityBoundingSet=CAP_NET_ADMIN CAP_NET_RAW",
    "AmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW",
    "RestrictAddressFamilies=AF_PACKET",
)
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
    of_house: bool = False
    guests: Sequence[str] = ()
    """The folders of the agents and servers that run in its process."""
    servers: Sequence[str] = ()

    @property
    def file_name(self) -> str:
        """The systemd unit name."""
        return f"kvnode-{self.name}.service"

    def text(self) -> str:
        """The unit file."""
        watchdog = _watchdog_lines(SHARED_WATCHDOG_S if self.guests else WATCHDOG_S)
        lines = (*watchdog, "TimeoutStartSec=infinity", "TimeoutStopSec=30")
        order = ["# Agents start after the node, and stop before it.", f"Before={_agent_slice(user=self.user)}"]
        if any(folder.startswith(f"{FIRST_TO_STOP}-") for folder in self.guests):
            order = [TAKES_TURNS]
        own = [*_NODE, *_device_lines(self.devices, self.groups)]
        for folder in self.guests:
            own += _own_folder(folder)
        if self.devices:
            own += [
                "# Give the node any serial key files that root created.",
                "ExecStartPre=+/bin/chown -R --reference=%S/private/kvnode %S/private/kvnode",
            ]
        return _text(self, f"kvnode {self.name}", "kv node", order, lines, own)


@dataclass(frozen=True, slots=True)
class AgentUnit:
    """A service that runs an agent with its own user and folder.

    It can open only `devices`, which are keys of :data:`DEVICES`. `groups` lists the groups that exist on the machine.
    `by` is the command that installs it. Without a `name`, it is the only agent of its kind on the machine.
    `of_house` marks a unit of ``kv up --install``. `mounts` are folders to show to the service, each with its place.
    """

    kind: str
    name: str
    command: Sequence[str]
    user: bool = False
    homes: bool = False
    devices: Sequence[str] = ()
    groups: Collection[str] = ()
    by: str = "kv agent"
    of_house: bool = False
    mounts: Sequence[tuple[str, str]] = ()
    moves_address: bool = False
    log_format: str = ""
    servers: Sequence[str] = ()
    """The units of other programs that must outlast it, such as owserver's. Those that do not exist are ignored."""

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
            *(f"BindReadOnlyPaths={folder}:{place}" for folder, place in self.mounts),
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
            *([f"Environment={quoted(f'KVNODE_LOG_FORMAT={self.log_format}')}"] if self.log_format else []),
        )
        return _text(self, f"kvnode agent {self.kind}/{self.name}".rstrip("/"), self.by, order, lines, own)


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


def steward_text(name: str, command: Sequence[str], environment: Mapping[str, object], *, user: bool) -> str:
    """Return the unit that follows the tree for the host `name`. It writes units, so it has no sandbox."""
    text = [
        HOUSE_MARK,
        "[Unit]",
        f"Description=kvnode steward of {name}",
        f"After=kvnode-{name}.service",
        *(_while_installed(command) if user else ()),
        "StartLimitIntervalSec=0",
        "",
        "[Service]",
        f"ExecStart={' '.join(map(quoted, command))}",
        *(f"Environment={quoted(f'{key}={value}')}" for key, value in environment.items()),
        f"SyslogIdentifier=kvhouse-{name}",
        "Type=exec",
        _STEWARD_WEIGHT,
        "KillMode=mixed",
        "Restart=always",
        "RestartSec=10",
        *(() if user else ("CapabilityBoundingSet=~CAP_SYS_TIME",)),
        *_BOTH,
        "",
        "[Install]",
        f"WantedBy={'default.target' if user else 'multi-user.target'}",
    ]
    return "\n".join(text) + "\n"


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
    unit: Unit | AgentUnit, title: str, by: str, order: Sequence[str], lines: Sequence[str], own: Sequence[str]
) -> str:
    """Build a unit file. `order` and `lines` apply to every service, and `own` only to a system service."""
    drivers = [f"modprobe@{module}.service" for key in unit.devices for module in DEVICES[key].modules]
    needs = " ".join(["network-online.target", *drivers])
    system = (*own, *_SANDBOX, f"ProtectHome={'read-only' if unit.homes else 'yes'}")
    if isinstance(unit, AgentUnit) and unit.moves_address:
        system += _FOR_ADDRESSES
    origin = HOUSE_MARK if unit.of_house else f"# Written by `{by} install`; `{by} uninstall` removes it."
    after_servers = f"After={' '.join(unit.servers)}"
    text = [
        f"{origin} Put changes in a drop-in:",
        f"# systemctl {'--user ' if unit.user else ''}edit {unit.file_name}",
        "[Unit]",
        f"Description={title}",
        *(_while_installed(unit.command) if unit.user else (f"Wants={needs}", f"After={needs}")),
        *order,
        *(("# It stops before these, so that its last commands arrive.", after_servers) if unit.servers else ()),
        "StartLimitIntervalSec=0",
        "",
        "[Service]",
        f"ExecStart={' '.join(map(quoted, unit.command))}",
        f"SyslogIdentifier={unit.file_name.removesuffix('.service')}",
        *lines,
        "Restart=always",
        "RestartSec=2",
        "# Restarting does not fix an invalid configuration.",
        "RestartPreventExitStatus=2",
        "",
        *(() if unit.user else system),
        *_BOTH,
        "",
        "[Install]",
        f"WantedBy={'default.target' if unit.user else 'multi-user.target'}",
    ]
    return "\n".join(text) + "\n"


def quoted(word: str) -> str:
    """Quote one word of a command line for systemd (systemd.service(5), "Command lines")."""
    text = word.replace("\\", "\\\\").replace("%", "%%").replace("$", "$$").replace('"', '\\"').replace("\n", "\\n")
    return f'"{text}"' if not text or any(c in text for c in " \t;'\"\\") else text
