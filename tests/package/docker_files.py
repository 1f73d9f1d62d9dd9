"""What a machine with Docker would download: the engine, and a base image. Both are kept in build/docker."""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from distribution.commands import ROOT, run

CACHE = ROOT.joinpath("build/docker").resolve()
LOCK = ROOT / "distribution/requirements.lock"
PACKAGES = "ca-certificates,libnss-mdns,nginx,python3,python3-venv,tzdata"
DEBIANS_PYTHON = "/usr/bin/python3.11"
"""The machines and the images run this one, whichever runs the tests."""


def engine_programs() -> Path:
    """Return a folder with Debian 13's Docker Engine in bin, and Compose and Buildx in cli-plugins."""
    programs = CACHE / "programs"
    if not programs.exists():
        debian = CACHE / "trixie"
        shutil.rmtree(debian, ignore_errors=True)
        CACHE.mkdir(parents=True, exist_ok=True)
        packages = "--include=docker.io,docker-cli,docker-buildx,docker-compose"
        run("mmdebstrap", "--variant=extract", packages, "trixie", debian)
        chosen = debian / "chosen"
        shutil.copytree(debian / "usr/libexec/docker/cli-plugins", chosen / "cli-plugins")
        (chosen / "bin").mkdir()
        for pattern in ("docker", "dockerd", "docker-proxy", "containerd*", "tini-static"):
            for file in debian.glob(f"usr/*bin/{pattern}"):
                shutil.copy(file, chosen / "bin")
        (chosen / "bin/docker-init").symlink_to("tini-static")
        chosen.rename(programs)
        shutil.rmtree(debian)
    return programs


def avahi_files() -> Path:
    """Return a folder with Debian's Avahi. Installed here, it would announce this machine on its real network."""
    folder = CACHE / "avahi"
    if not folder.exists():
        partial = CACHE / "partial-avahi"
        partial.mkdir(parents=True, exist_ok=True)
        packages = ("avahi-daemon", "libavahi-common3", "libavahi-core7", "libdaemon0", "libdbus-1-3")
        run("apt-get", "download", *packages, cwd=partial)
        for package in partial.glob("*.deb"):
            run("dpkg", "--extract", package, partial)
        partial.rename(folder)
    return folder


def wheels() -> Path:
    """Return a folder with all that the Dockerfile and ``make install`` ask of pip."""
    tools = LOCK.with_name("development.lock")
    folder = CACHE / f"pip-{hashlib.sha256(tools.read_bytes()).hexdigest()[:12]}/wheels"
    if not folder.exists():
        partial = folder.with_name("partial")
        build = (sys.executable, "-m", "pip", "--python", DEBIANS_PYTHON, "wheel", "--wheel-dir", partial)
        run(*build, "--no-deps", "--requirement", LOCK)
        run(*build, "--constraint", tools, "hatchling", "editables")
        partial.rename(folder)
    return folder


def arm64_wheels() -> Path:
    """Return the same for arm64. Nothing is compiled, as in the images: each library has a wheel, or is pure Python."""
    folder = wheels().parent / "arm64/wheels"
    if not folder.exists():
        partial = folder.with_name("partial")
        tags = ("manylinux2014", *(f"manylinux_2_{glibc}" for glibc in range(17, 37)))
        platform = ("--python-version=3.11", *(f"--platform={tag}_aarch64" for tag in tags))
        download = (sys.executable, "-m", "pip", "download", "--dest", partial, "--find-links", wheels())
        run(*download, *platform, "--only-binary=:all:", "--no-deps", "--requirement", LOCK)
        for pure_wheel in wheels().glob("*-none-any.whl"):
            shutil.copy(pure_wheel, partial)
        partial.rename(folder)
    return folder


@contextmanager
def arm64_emulator() -> Iterator[None]:
    """Let the kernel run programs for arm64 in QEMU during the block, as Debian's qemu-user-static does at boot."""
    settings = Path("/usr/lib/binfmt.d/qemu-aarch64.conf").read_text().strip()
    name = f"kvtest-{os.getpid()}"
    registry = "/proc/sys/fs/binfmt_misc"
    script = f"""
        mount -t binfmt_misc binfmt_misc {registry}
        printf %s "$0" > {registry}/register
        echo
        cat
        echo -1 > {registry}/{name}
    """
    command = ["unshare", "--mount", "sh", "-ec", script, settings.replace("qemu-aarch64", name, 1)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline(), "the kernel takes no emulator"
        yield


def base_image(arch: str = "amd64") -> Path:
    """Return a Debian 12 that already holds what the Dockerfile asks of apt and pip, so that builds need no network.

    That for arm64 needs the emulator.
    """
    contents = hashlib.sha256(LOCK.read_bytes() + PACKAGES.encode()).hexdigest()[:12]
    archive = CACHE / f"base-{arch}-{contents}.tar"
    if not archive.exists():
        hooks = (
            f"copy-in {arm64_wheels() if arch == 'arm64' else wheels()} /",
            r'printf "[global]\nno-index = true\nfind-links = /wheels\n" > "$1/etc/pip.conf"',
            ': > "$1/etc/apt/sources.list"',
        )
        options = ("--variant=apt", f"--architectures={arch}", "--skip=check/qemu", f"--include={PACKAGES}")
        partial = archive.with_stem("partial")
        run("mmdebstrap", *options, *(f"--customize-hook={hook}" for hook in hooks), "bookworm", partial)
        partial.rename(archive)
    return archive
