"""A home router's DHCP and DNS, by dnsmasq, and Debian's DHCP client."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping

from tests.failover.lan import ip


class DhcpServer:
    """It runs in the namespace that `enter` leads to, and resolves the host names that its clients send."""

    def __init__(self, enter: tuple[str, ...], interface: str) -> None:
        self._enter = enter
        self._interface = interface
        self._server: subprocess.Popen[bytes] | None = None
        self.address = ""

    def serve(self, network: str, numbers: Mapping[str, int]) -> None:
        """Start anew as the router of a network such as ``10.77.0``. `numbers` has one for each hardware address."""
        self.stop()
        self.address = f"{network}.254"
        ip(f"-4 addr flush dev {self._interface}", self._enter)
        ip(f"addr add {self.address}/24 dev {self._interface}", self._enter)
        alone = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--leasefile-ro"]
        dhcp = ["--dhcp-authoritative", f"--dhcp-range={network}.0,static,255.255.255.0"]
        leases = [f"--dhcp-host={card},{network}.{number}" for card, number in numbers.items()]
        self._server = subprocess.Popen([*self._enter, "dnsmasq", *alone, *dhcp, *leases], stderr=subprocess.DEVNULL)

    def stop(self) -> None:
        if self._server is not None:
            self._server.terminate()
            self._server.wait()


def start_dhcpcd(enter: tuple[str, ...], host_name: str) -> subprocess.Popen[bytes]:
    """Run it with Debian's settings, but with folders of its own, and without the hooks that edit /etc."""
    ip("addr flush dev eth0", enter)
    script = (
        "mount -t tmpfs none /run && mount -t tmpfs none /var/lib/dhcpcd && "
        f"exec dhcpcd --nobackground --ipv4only --quiet --script /bin/true --hostname={host_name} eth0"
    )
    return subprocess.Popen([*enter, "unshare", "--mount", "sh", "-c", script], stderr=subprocess.DEVNULL)


def card_of(enter: tuple[str, ...]) -> str:
    """Return a machine's hardware address."""
    return subprocess.check_output([*enter, "ip", "-brief", "link", "show", "eth0"], text=True).split()[2]


def has_address(enter: tuple[str, ...], address: str) -> bool:
    return f" {address}/" in subprocess.check_output([*enter, "ip", "-4", "-oneline", "address"], text=True)
