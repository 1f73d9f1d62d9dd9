"""A virtual machine whose kernel has gpio-sim, for tests on real GPIO calls where the host's kernel has none.

Debian's kernels come without that module, but Debian has its source: it is built for Debian's own kernel, which qemu
boots in software, so neither root nor KVM is needed. The guest sees the host's files, read-only, and runs the virtual
environment as it is. Only /run is writable: /tmp may hold the checkout.
"""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

SOURCE: Final = Path("/usr/src/linux-source-6.1.tar.xz")
NEEDED: Final = tuple(
    f"linux-source-6.1/{name}"
    for name in (
        "drivers/gpio/gpio-sim.c",
        "drivers/gpio/gpio-pcf857x.c",
        "drivers/gpio/gpiolib.h",
        "kernel/irq/irq_sim.c",
    )
)
MODULES: Final = (
    *("fs/netfs/netfs", "fs/fscache/fscache", "fs/configfs/configfs"),
    *("drivers/virtio/virtio_ring", "drivers/virtio/virtio", "drivers/virtio/virtio_pci_modern_dev"),
    *("drivers/virtio/virtio_pci_legacy_dev", "drivers/virtio/virtio_pci"),
    *("net/9p/9pnet", "net/9p/9pnet_virtio", "fs/9p/9p"),
)
"""In the order in which they are loaded."""
NETWORK: Final = ("net/core/failover", "drivers/net/net_failover", "drivers/net/virtio_net")
HOST: Final = "10.0.2.2"
"""The address at which a guest with a network reaches the loopback of its host, as qemu has it."""
DONE: Final = "the guest has ended with "
INIT: Final = f"""#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t devtmpfs dev /dev
for module in /modules/*; do insmod "$module" || echo "cannot load $module"; done
mount -t 9p -o trans=virtio,version=9p2000.L,ro,msize=512000,cache=loose host /host
mount -t proc proc /host/proc
mount -t sysfs sys /host/sys
mount -t configfs config /host/sys/kernel/config
mount -t devtmpfs dev /host/dev
mount -t tmpfs run /host/run
ip link set lo up
[ ! -e /host/sys/class/net/eth0 ] || {{ ip address add 10.0.2.15/24 dev eth0; ip link set eth0 up; }}
chroot /host /bin/bash -c "$(cat /command)"
echo "{DONE}$?"
poweroff -f
"""


def run(
    command: Sequence[str], env: Mapping[str, str], folder: Path, *, timeout_s: float, has_network: bool = False
) -> tuple[int, str]:
    """Run a command in the guest; its exit code and what it printed. `folder` is for what is built."""
    release = _release()
    image = download(folder)
    names = (*MODULES, *(NETWORK if has_network else ()))
    modules = [image / f"lib/modules/{release}/kernel/{name}.ko" for name in names] + _build(release, folder)
    settings = " ".join(f"{name}={shlex.quote(value)}" for name, value in env.items())
    text = f"cd {shlex.quote(str(Path.cwd()))} && {settings} {shlex.join(command)}"
    disk = _initramfs(modules, text, folder)
    # With one CPU, the kernel's real-time interrupt thread handles each edge before the test can make the next one.
    machine = ["qemu-system-x86_64", "-accel", "tcg", "-cpu", "max", "-smp", "1", "-m", "2048"]
    machine += ["-nic", "user,model=virtio-net-pci,ipv6=off" if has_network else "none"]
    screen = ["-no-reboot", "-nographic", "-append", "console=ttyS0 quiet panic=-1"]
    files = ["-virtfs", "local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap"]
    boot = ["-kernel", str(image / f"boot/vmlinuz-{release}"), "-initrd", str(disk)]
    told = _do(*machine, *screen, *files, *boot, at=folder, timeout_s=timeout_s)
    ended = re.search(rf"{DONE}(\d+)", told)
    return int(ended[1]) if ended else -1, told.partition(DONE)[0]


def _release() -> str:
    """The newest kernel whose headers are there."""
    found = [path.name for path in Path("/usr/src").glob("linux-headers-6.1.*-amd64")]
    return max(found, key=lambda name: [int(digits) for digits in re.findall(r"\d+", name)]).removeprefix(
        "linux-headers-"
    )


def download(folder: Path) -> Path:
    """Unpack Debian's kernel below `folder`, unless it is there: it is not installed."""
    release, image = _release(), folder / "image"
    if image.exists():
        return image
    folder.mkdir(exist_ok=True)
    _do("apt-get", "download", f"linux-image-{release}", at=folder)
    (package,) = folder.glob(f"linux-image-{release}_*.deb")
    _do("dpkg-deb", "-x", str(package), str(image), at=folder)
    return image


def _build(release: str, folder: Path) -> list[Path]:
    """irq_sim, of which the kernel's own exports nothing, gpio-sim, and the driver of the PCF8574 with our bus."""
    work = folder / "modules"
    work.mkdir()
    _do("tar", "-xf", str(SOURCE), "--occurrence=1", "--transform=s,.*/,,", *NEEDED, at=work)
    irq_sim = work / "irq_sim.c"
    text = irq_sim.read_text().replace("handle_simple_irq(irq_to_desc(irqnum))", "generic_handle_irq(irqnum)")
    irq_sim.write_text(f'{text}\n#include <linux/module.h>\nMODULE_LICENSE("GPL");\n')
    (work / "expanders.c").write_bytes(Path(__file__).with_name("expanders.c").read_bytes())
    names = ("irq_sim", "gpio-sim", "gpio-pcf857x", "expanders")
    (work / "Makefile").write_text(f"obj-m := {' '.join(f'{name}.o' for name in names)}\n")
    _do("make", "-C", f"/usr/src/linux-headers-{release}", f"M={work}", "modules", at=work)
    return [work / f"{name}.ko" for name in names]


def _initramfs(modules: Sequence[Path], command: str, folder: Path) -> Path:
    root = folder / "root"
    for name in ("bin", "proc", "dev", "host", "modules"):
        (root / name).mkdir(parents=True)
    (root / "bin/busybox").write_bytes(Path("/bin/busybox").read_bytes())
    (root / "init").write_text(INIT)
    (root / "command").write_text(command)
    for path in (root / "bin/busybox", root / "init"):
        path.chmod(0o755)
    for number, module in enumerate(modules, 10):
        (root / f"modules/{number}-{module.name}").write_bytes(module.read_bytes())
    _do("sh", "-c", "find . | busybox cpio -o -H newc > ../initramfs", at=root)
    return folder / "initramfs"


def _do(*command: str, at: Path, timeout_s: float = 300.0) -> str:
    done = subprocess.run(
        command, cwd=at, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout_s, check=False
    )
    if done.returncode:
        raise RuntimeError(f"{shlex.join(command)}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout
