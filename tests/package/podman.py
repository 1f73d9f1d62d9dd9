"""Podman with its own storage and network namespace, so that it leaves this machine's containers and ports alone."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from distribution.commands import BuildError, run
from tests.support.nodes import wait_for

BASE = "docker.io/library/debian:12-slim"
NEEDED = ("podman", "runc", "mmdebstrap", "docker-compose")
PROOF = [pytest.mark.proof, pytest.mark.timeout(1800), pytest.mark.needs(*NEEDED)]
SETTINGS = """
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "netavark"
network_config_dir = "{folder}/networks"
"""
BUILD_OPTIONS = ("--format=docker", "--layers", "--pull-never", "--network=host")
DOCKER = """
docker() {{
    if [ "$1" = build ]; then shift; podman build {build} "$@"; else {engine} "$@"; fi
}}
"""
STORAGE = '[storage]\ndriver = "overlay"\ngraphroot = "{folder}/storage"\nrunroot = "{folder}/run"\n'


class Podman:
    def __init__(self, folder: Path, namespace_pid: int) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._env = {}
        for variable, text in (("CONTAINERS_CONF", SETTINGS), ("CONTAINERS_STORAGE_CONF", STORAGE)):
            (folder / variable).write_text(text.format(folder=folder))
            self._env[variable] = str(folder / variable)
        self._command = ("nsenter", f"--net=/proc/{namespace_pid}/ns/net", "podman")

    def __call__(self, *words: str | Path) -> str:
        return run(*self._command, *words, **self._env)

    def log(self, container: str) -> str:
        """Standard output and standard error of a container."""
        return Path(
            self("inspect", "--type=container", "--format={{.HostConfig.LogConfig.Path}}", container)
        ).read_text()

    def build(self, tag: str, context: str | Path, *options: str) -> None:
        """Only builds have this machine's network, for apt and pip."""
        run("podman", "build", *BUILD_OPTIONS, f"--tag={tag}", *options, context, **self._env)

    def typed(self, line: str, folder: Path) -> str:
        """Run a line of the manual in a shell, whose ``docker`` is this Podman."""
        docker = DOCKER.format(build=" ".join(BUILD_OPTIONS), engine=" ".join(self._command))
        return run("sh", "-ec", docker + line, cwd=folder, **self._env)

    @contextmanager
    def compose(self, project: Path) -> Iterator[Callable[..., str]]:
        """The real Compose, in the folder `project`, talking to this Podman."""
        socket = project / "podman.sock"
        serve = [*self._command, "system", "service", "--time=0", f"unix://{socket}"]

        def compose(*words: str) -> str:
            return run("docker-compose", *words, cwd=project, DOCKER_HOST=f"unix://{socket}")

        with subprocess.Popen(serve, env=os.environ | self._env, stderr=subprocess.DEVNULL) as service:
            try:
                wait_for(socket.exists, "Podman's socket")
                try:
                    yield compose
                finally:
                    with suppress(BuildError):
                        sys.stdout.write(compose("--profile=*", "logs", "--tail=15"))
                    compose("--profile=*", "down", "--volumes", "--timeout=1")
            finally:
                service.terminate()


def eventually(command: Callable[..., str], *words: str, timeout_s: float = 120) -> str:
    """Repeat a command until it succeeds."""
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            return command(*words)
        except BuildError:
            if time.monotonic() > deadline:
                raise
        time.sleep(1)


def image_with(podman: Podman, folder: Path, *packages: str, base: str = BASE) -> str:
    """Build the base image with more of Debian's packages, and return its name."""
    name = "-".join([base.rpartition(":")[2], "with", *packages])
    (context := folder / name).mkdir()
    install = f"apt-get update && apt-get install -y --no-install-recommends {' '.join(packages)}"
    (context / "Dockerfile").write_text(f"FROM {base}\nRUN {install}\n")
    podman.build(name, context)
    return name


def mosquitto_image(podman: Podman, folder: Path) -> str:
    return image_with(podman, folder, "sudo", "mosquitto", "mosquitto-clients")
