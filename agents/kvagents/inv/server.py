"""Keep the files of a running dnsmasq up to date. The calls block."""

from __future__ import annotations

import os
import signal
from pathlib import Path
from typing import Final

from kvagents.framework import Failed
from kvagents.inv.formats import dnsmasq, hosts
from kvagents.inv.model import Inventory
from kvnode.data.system.private_files import replace_file

FILE: Final = "kvnode"
HEADER: Final = "# Written by the inv agent of kvnode. Use `kv inv` to make changes.\n"


def _replace(file: Path, text: str) -> bool:
    """Replace a file if it differs. Returns whether it lost a line."""
    old = file.read_text("ascii", "replace") if file.exists() else ""
    if old != text:
        # dnsmasq reads it after dropping its privileges, and ignores the hidden file that precedes it.
        replace_file(file, text.encode("ascii"), mode=0o644)
    return not set(old.splitlines()) <= set(text.splitlines())


def write_files(folder: Path, inventory: Inventory) -> bool:
    """Write names and reservations. Returns whether a reservation was removed, which takes a reload.

    Without any net the files stay as they are: a new node may not have received the inventory yet.
    """
    try:
        for one in (folder, folder / "hosts", folder / "dhcp-hosts"):
            if not one.is_dir():
                one.mkdir()
                one.chmod(0o755)
        if not any(net.prefixes for net in inventory.nets.values()):
            return False
        _replace(folder / "hosts" / FILE, HEADER + hosts.write(inventory))
        lines = "".join(f"{line}\n" for line in dnsmasq.dhcp_hosts(inventory))
        return _replace(folder / "dhcp-hosts" / FILE, HEADER + lines)
    except OSError as error:
        raise Failed("dnsmasq", f"cannot write {error.filename or folder}: {error.strerror}") from None


def reload(pidfile: Path) -> None:
    """Send SIGHUP to dnsmasq, but never to another program that has reused its process ID."""
    try:
        pid = int(pidfile.read_text("ascii"))
        if Path(f"/proc/{pid}/comm").read_bytes() != b"dnsmasq\n":
            raise ProcessLookupError
        os.kill(pid, signal.SIGHUP)
    except (FileNotFoundError, ProcessLookupError, ValueError):
        raise Failed("reload", f"{pidfile} does not name a running dnsmasq") from None
    except OSError as error:
        raise Failed("reload", f"cannot reload dnsmasq: {error.strerror}; run the agent as the same user") from None
