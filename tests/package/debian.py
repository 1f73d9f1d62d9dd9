"""A small Debian of each release that has a package: its image, and containers that boot it."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from pathlib import Path

from distribution.commands import ROOT, run
from distribution.deb import PYTHON_MINOR, Target
from tests.package.podman import Podman, eventually

SUITES = {"12": "bookworm", "13": "trixie"}
SYSTEMD = {"12": "252", "13": "257"}
RIGHTS = ("SYS_ADMIN", "SYS_PTRACE", "AUDIT_WRITE", "AUDIT_CONTROL")
"""The first two are for the sandboxes of services, and the others for logins."""
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_MOUNTS_OF_A_SERVICE = """
systemd-run --service-type=oneshot -p DynamicUser=yes -p StateDirectory=probe cp /proc/self/mountinfo /var/lib/probe
cat /var/lib/probe/mountinfo
rm -r /var/lib/probe /var/lib/private/probe
"""


def small_debian(release: str = "12") -> Path:
    """Build a system with systemd and the package's dependencies, without pip. It trusts this machine's CAs."""
    archive = ROOT / f"build/debian-{release}.tar"
    if not archive.exists():
        archive.parent.mkdir(exist_ok=True)
        hooks = (
            "sync-in /usr/local/share/ca-certificates /usr/local/share/ca-certificates",
            'chroot "$1" update-ca-certificates',
            r'printf "[global]\ncert = /etc/ssl/certs/ca-certificates.crt\n" > "$1/etc/pip.conf"',
        )
        options = ["--variant=apt", f"--include=ca-certificates,python3.{PYTHON_MINOR[release]},systemd,tzdata"]
        options += [f"--customize-hook={hook}" for hook in hooks]
        unfinished = archive.with_stem("partial")
        run("mmdebstrap", *options, SUITES[release], unfinished)
        unfinished.rename(archive)
    return archive


@dataclass(frozen=True)
class Debian:
    podman: Podman
    release: str

    @property
    def image(self) -> str:
        return f"docker.io/library/debian:{self.release}-slim"

    @property
    def target(self) -> Target:
        return Target(self.release, run("dpkg", "--print-architecture"))

    def import_image(self) -> None:
        """Give Podman the image, unless it has it."""
        if not self.podman("images", "--quiet", "--filter", f"reference={self.image}"):
            self.podman("import", "--change", f"ENV PATH={_PATH}", small_debian(self.release), self.image)

    def boot(self, image: str, shared: Path, rights: tuple[str, ...] = RIGHTS) -> str:
        """Start a container without a network, with `shared` as its /mnt. Return its id once systemd is up.

        systemd 257 leaves the folder of a service to the user nobody, and maps that user to the service's own in a
        mount. If it cannot, it silently changes the folder's owner as 252 does, and a proof would miss the difference.
        It needs SYS_PTRACE for that, and a file system other than the container's overlay.
        """
        options = ["--detach", "--network=none", "--systemd=always", f"--cap-add={','.join(rights)}"]
        options += [f"--volume={shared}:/mnt", "--volume=/var/lib"]
        container = self.podman("run", *options, image, "/lib/systemd/systemd")
        sh = partial(self.podman, "exec", container, "sh", "-ec")
        eventually(sh, "systemctl is-active multi-user.target")
        assert sh("systemctl --version").split()[1] == SYSTEMD[self.release]
        if self.release != "12":
            assert "idmapped" in sh(_MOUNTS_OF_A_SERVICE), "systemd behaves as on Debian 12"
        return container
