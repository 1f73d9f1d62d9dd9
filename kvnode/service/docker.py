"""Runs ``docker compose`` in the folder of a machine's Compose files.

Pulling, building and waiting show Compose's own progress, and end with Ctrl-C. Stopping a container and starting it
again is different: half of that would leave a house without its agents. So it runs as one job in a session of its own,
which outlasts Ctrl-C, a lost terminal and the end of ``kv``. The job holds a lock, for which the next command waits.
"""

from __future__ import annotations

import json
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import IO, Any, Final, NamedTuple

import anyio

from kvnode.service.compose import in_project
from kvnode.service.errors import REFUSED, ServiceError

ANSWER_S: Final = 60.0
HEALTHY_S: Final = 300.0
"""As long as the ``start_period`` of common.yml."""
JOB_S: Final = 300.0
"""The longest wait for the job of another command."""
END_S: Final = 5.0
POLL_S: Final = 0.1
_STDERR: Final = 2
_CLEAR_LINE: Final = "\x1b[2K"
"""Compose puts this before each line of a log, even in a pipe."""


class Container(NamedTuple):
    """The container of a service. `image` is the name from which it was made, and `settings` is Compose's hash."""

    is_running: bool
    health: str
    image: str
    image_id: str
    settings: str


def command(*words: str) -> list[str]:
    """Return a command line of Compose."""
    return ["docker", "compose", *words]


def say(text: str) -> None:
    """Report progress on standard error."""
    with suppress(OSError):
        print(f"kv: {text}", file=sys.stderr, flush=True)  # noqa: T201  # between the lines of Compose


class Docker:
    """Docker Engine, for the project in `folder`. Methods raise ServiceError."""

    def __init__(self, folder: Path) -> None:
        self._folder: Final = folder

    def obstacle(self) -> str | None:
        """Return the step without which this user cannot use Docker, if there is one."""
        if shutil.which("docker") is None:
            return "install Docker Engine with Compose"
        try:
            self.ask("docker", "compose", "version")
        except ServiceError:
            return "install Docker Compose"
        try:
            self.ask("docker", "version")
        except ServiceError as error:
            if "permission denied" in str(error).lower():
                return "get access to Docker: run sudo usermod -aG docker $USER, and log in again"
            return "start Docker, which does not answer"
        return None

    def ask(self, *words: str) -> str:
        """Run a quick command, and return its output."""
        try:
            done = subprocess.run(
                words,
                cwd=self._folder,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=ANSWER_S,
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            raise ServiceError(f"{shlex.join(words)}: {error}") from None
        if done.returncode:
            raise ServiceError(f"{in_project(shlex.join(words))}: {_last_line(done.stderr)}")
        return done.stdout

    def containers(self) -> dict[str, Container]:
        """Return the containers by their services, without those of ``docker compose run``."""
        ids = self.ask(*command("--profile", "*", "ps", "--all", "--quiet")).split()
        containers = {}
        for facts in json.loads(self.ask("docker", "inspect", *ids)) if ids else ():
            labels = facts["Config"]["Labels"]
            if labels.get("com.docker.compose.oneoff") != "True":
                containers[labels["com.docker.compose.service"]] = Container(
                    is_running=facts["State"]["Running"],
                    health=facts["State"].get("Health", {}).get("Status", "healthy"),
                    image=facts["Config"]["Image"],
                    image_id=facts["Image"],
                    settings=labels.get("com.docker.compose.config-hash", ""),
                )
        return containers

    def services(self) -> dict[str, dict[str, Any]]:
        """Return the settings of all services, as the files have them now."""
        return dict(json.loads(self.ask(*command("--profile", "*", "config", "--format", "json")))["services"])

    async def show(self, *words: str) -> bool:
        """Run a command of Compose with its progress on standard error. Returns True if it succeeds."""
        streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": _STDERR, "stderr": None}
        async with await anyio.open_process(command(*words), cwd=self._folder, **streams) as process:
            try:
                return await process.wait() == 0
            finally:
                if process.returncode is None:  # unlike a kill, this lets Compose end its build, and restore the cursor
                    process.terminate()
                    with anyio.move_on_after(END_S, shield=True):
                        await process.wait()

    async def start(self, services: Sequence[str], *options: str, wait_s: float = HEALTHY_S) -> None:
        """Start some services, and wait until they are healthy."""
        limit = f"--wait-timeout={max(round(wait_s), 1)}"
        if await self.show("up", "--detach", "--wait", limit, *options, *services):
            return
        containers = self.containers()
        health = {service: containers[service].health for service in services if service in containers}
        failed = [service for service in health if health[service] == "unhealthy"]
        late = [service for service in health if health[service] == "starting" and containers[service].is_running]
        for service in failed or late:
            with suppress(ServiceError):
                line = self.ask(*command("logs", "--no-color", "--tail=1", service))
                say(line.replace(_CLEAR_LINE, "").strip() or f"{service} has no log")
            raise ServiceError(f"{service} is not healthy; {in_project(f'see docker compose logs {service}')}")
        raise ServiceError(f"Docker has not started {', '.join(services)}; its own message is above")

    async def run_job(self, *commands: Sequence[str]) -> None:
        """Run commands one after the other until one fails, also if this process ends meanwhile."""
        async with self._lock() as lock:
            with tempfile.TemporaryFile("w+", errors="replace") as log:
                job = subprocess.Popen(  # noqa: ASYNC220  # the event loop would kill its own child
                    ["/bin/sh", "-c", " && ".join(map(shlex.join, commands))],
                    cwd=self._folder,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    pass_fds=[lock.fileno()],
                    start_new_session=True,
                )
                try:
                    code = await _exit_code(job)
                except anyio.get_cancelled_exc_class():
                    say("Docker finishes this step in the background; repeat the command for the rest")
                    raise
                if code:
                    log.seek(0)
                    raise ServiceError(f"docker compose: {_last_line(log.read())}")

    async def wait_for_job(self) -> None:
        """Wait until the job of an earlier command has ended."""
        async with self._lock():
            pass

    @asynccontextmanager
    async def _lock(self) -> AsyncIterator[IO[bytes]]:
        import fcntl  # Windows lacks it, and other commands import this module

        def is_taken() -> bool:
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return True
            return False

        with (self._folder / "compose.yml").open("rb") as file:
            if not is_taken():
                say("waiting for another kv command, which is stopping or starting containers")
            deadline = anyio.current_time() + JOB_S
            while not is_taken():
                if anyio.current_time() > deadline:
                    raise ServiceError(f"the other command has not ended within {JOB_S:g} s; check Docker", REFUSED)
                await anyio.sleep(POLL_S)
            yield file


async def _exit_code(process: subprocess.Popen[Any]) -> int:
    """Wait by polling, since a thread would delay the end after Ctrl-C.

    A Ctrl-C at the very start also ends the process, before it has a session. The first pause lets it cancel this task.
    """
    while True:
        await anyio.sleep(POLL_S)
        if (code := process.poll()) is not None:
            return code


def _last_line(text: str) -> str:
    return text.strip().rpartition("\n")[2].strip() or "it has failed"
