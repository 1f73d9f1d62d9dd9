"""``test_board.py`` on the kernel's own calls: ``make proof-gpio``, with the packages of debian-packages.txt."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from tests.agents.gpio.counterparts import GUEST
from tests.agents.gpio.proof import guest

ENV = {
    GUEST: "1",
    "HOME": "/run",
    "TMPDIR": "/run",
    "PATH": "/usr/bin:/bin",
    "PYTHONDONTWRITEBYTECODE": "1",
    "HYPOTHESIS_STORAGE_DIRECTORY": "/run/hypothesis",  # the checkout is read-only in the guest
}


@pytest.mark.proof
@pytest.mark.needs("qemu-system-x86_64", "busybox", "gcc", "make", "dpkg-deb")
@pytest.mark.timeout(1200)
def test_gpio_sim(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    tests = ["tests/agents/gpio/test_board.py", "tests/agents/gpio/proof/on_expanders.py"]
    options = ["-n0", "-v", "--color=no", "-p", "no:cacheprovider", "--timeout=600", "--durations=5"]
    code, told = guest.run([sys.executable, "-m", "pytest", *options, *tests], ENV, tmp_path, timeout_s=1100)
    with capsys.disabled():
        sys.stdout.write(f"\n{told}")
    assert code == 0, told
    assert "[KernelBoard" in told, "the guest must test the kernel, not our simulator"
