"""Controls the system's mosquitto service, whose place kvnode's broker can take.

A drop-in keeps a replaced mosquitto from starting. Disabling it would not stop another unit from pulling it in, and
masking it would break the units that require it. Its own files stay as they are, for the way back.
"""

from __future__ import annotations

import subprocess
from pathlib import Path as FilePath
from typing import Final

from kvnode.data.system.private_files import write_private
from kvnode.service import install

UNIT: Final = "mosquitto.service"
USUAL_PORT: Final = 1883
CONF: Final = "/etc/mosquitto/mosquitto.conf"
HOW_TO_REPLACE: Final = f"sudo kv hass setup --from {CONF}"
_KEEP_OFF: Final = """\
# kvnode's broker has replaced mosquitto. The way back: kv hass setup --undo
[Unit]
ConditionPathExists=!{file}
"""


def _drop_in() -> FilePath:
    return install.SYSTEM_UNITS / f"{UNIT}.d" / "kvnode.conf"


def _property(name: str) -> str:
    if not install.RUNNING.is_dir():
        return ""
    command = ["systemctl", "show", "--value", f"--property={name}", UNIT]
    done = subprocess.run(command, capture_output=True, text=True, timeout=install.SYSTEMCTL_TIMEOUT_S, check=False)
    return done.stdout.strip()


def is_installed() -> bool:
    """Return True if systemd knows the service."""
    return _property("LoadState") == "loaded"


def is_running() -> bool:
    """Return True if the service is active."""
    return _property("ActiveState") == "active"


def is_at(port: int) -> bool:
    """Return True if it is taken to be the program that listens on a port."""
    return port == USUAL_PORT and is_running()


def is_replaced() -> bool:
    """Return True if kvnode's broker has taken its place."""
    return _drop_in().exists()


def is_in_use() -> bool:
    """Return True if it runs, or will start at the next boot."""
    return not is_replaced() and (is_running() or _property("UnitFileState") == "enabled")


def start() -> None:
    """Start the service. Raises ServiceError."""
    install.run([["systemctl", "start", UNIT]])


def stop() -> None:
    """Stop the service, which saves its messages. Units that require it keep running. Raises ServiceError."""
    install.run([["systemctl", "stop", "--job-mode=ignore-dependencies", UNIT]])


def keep_off() -> None:
    """Keep the service from starting, also at boot. Raises ServiceError, OSError."""
    file = _drop_in()
    file.parent.mkdir(exist_ok=True)
    file.parent.chmod(0o755)
    write_private(file, _KEEP_OFF.format(file=file).encode())
    file.chmod(0o644)
    install.run([["systemctl", "daemon-reload"]])


def bring_back() -> None:
    """Undo :func:`keep_off`, and start the service now and at boot. Raises ServiceError, OSError."""
    _drop_in().unlink()
    install.run(install.Places.chosen(False).starting(UNIT, start=True))
