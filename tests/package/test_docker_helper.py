"""The helper of ``kv`` under a real Docker Engine."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.package.docker_machines import Machine, Switch, booted_builder

pytestmark = [
    pytest.mark.proof,
    pytest.mark.timeout(1800),
    pytest.mark.needs("unshare", "runc", "iptables", "mmdebstrap", "git:checkout"),
]
THRICE = "for n in 1 2 3; do docker exec node kv set home.temp $n; done"
IS_WARM = "! docker exec node kv get home.temp 2>&1 | grep -q asyncclick"
"""With PYTHONPROFILEIMPORTTIME, a command without a helper names the parser among its imports."""


@pytest.fixture(scope="module")
def machine() -> Iterator[Machine]:
    with ExitStack() as stack:
        builder = booted_builder(Switch(stack))
        builder.sh("docker build --tag node .")
        yield builder
        builder.sh("docker rm --force node")


def repeat_until(machine: Machine, command: str) -> None:
    machine.sh(f"timeout 120 sh -c 'until {command}; do sleep 0.2; done'")


def start_node(machine: Machine, options: str) -> None:
    run = "node run --name a --listen 127.0.0.1:27590"
    machine.sh(f"docker rm --force node; docker run --detach --name node --network none {options} node {run}")
    repeat_until(machine, "docker exec node kv status")


def has_helper(machine: Machine) -> bool:
    return "launcher.helper" in machine.sh("docker exec node sh -c 'cat /proc/[0-9]*/cmdline 2>/dev/null; true'")


@pytest.mark.parametrize("options", ["", "--init --env KV_HELPER=1 --memory 250m"])
def test_no_helper_starts_by_default_or_near_the_memory_limit(machine: Machine, options: str) -> None:
    start_node(machine, options)
    machine.sh(THRICE)
    assert not has_helper(machine)


def test_a_helper_that_is_switched_on_serves_docker_exec_and_ends_with_its_container(machine: Machine) -> None:
    start_node(machine, "--init --env KV_HELPER=1 --env PYTHONPROFILEIMPORTTIME=1")
    machine.sh(THRICE)
    repeat_until(machine, IS_WARM)
    assert has_helper(machine)
    machine.sh("echo 21.5 | docker exec --interactive node kv set home.temp -")
    assert machine.sh("docker exec node kv get home.temp") == "21.5"
    assert machine.sh("docker exec node kv get home.missing || echo $?") == "1"
    assert "asyncclick" in machine.sh("docker exec --user 0 node kv get home.temp 2>&1")
    machine.sh("docker stop node")
    assert machine.sh("docker inspect --format '{{.State.ExitCode}}' node") == "0"


def test_a_container_ends_with_its_script(machine: Machine) -> None:
    script = "for n in 1 2 3 4; do kv get --help >/dev/null; done; find /tmp -type s"
    output = machine.sh(
        f"docker run --rm --network none --env KV_HELPER=1 --entrypoint sh node -ec '{script}'", timeout=120
    )
    assert output.endswith(".sock")
