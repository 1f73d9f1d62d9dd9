"""The family lives through its stories: on one host in the gate, and on two in ``make proof-family``."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import anyio
import pytest

from kvhouse.testing import run_house
from kvhouse.testing.observe import look_at
from tests.family.clock import environment_at
from tests.family.devices import garage_firmware
from tests.family.oracle import doctors_findings, open_errors
from tests.family.stories import guided_tour, wishes
from tests.support.houses import RealHouse, real_house
from tests.support.zigbee2mqtt import NEEDS

__all__ = ["real_house"]
pytestmark = pytest.mark.integration

STORIES = ("morning", "leaving", "leak", "evening", "by_name", "hung_program", "stopped_gateway")
"""Zigbee2MQTT ends if its broker hangs five seconds after its start, so the hang comes before its restart."""
ON_TWO_HOSTS = ("obstacle", "held_garage", "power_cut", "blackout")
IN_THE_FAMILYS_HOUSE = [
    NEEDS,
    pytest.mark.needs("knxd", "knxtool", "unshare", "nsenter", "ip", "chromium", "g++", "micromamba"),
    pytest.mark.timeout(1500),
]
BUGS = {
    "errors are not written": (
        "from kvnode.data.errors import ErrorBook\nErrorBook.take_changed = lambda self: {}",
        "wrong in silence",
    ),
    "errors are never resolved": (
        "from kvnode.data.errors import ErrorBook\nErrorBook.works = lambda *_: False",
        "false alarm",
    ),
}
"""The code that plants each bug in all programs of the house, and the oracle's finding."""


def live(hosts: int, *stories: str, **environment: str) -> subprocess.CompletedProcess[str]:
    garage_firmware()  # the namespaces have no route to the registries
    apart = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    command = [*apart, sys.executable, "-m", "tests.family.live", str(hosts), *stories]
    return subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    "hosts",
    [pytest.param(1, marks=IN_THE_FAMILYS_HOUSE), pytest.param(2, marks=[*IN_THE_FAMILYS_HOUSE, pytest.mark.proof])],
)
def test_the_stories(hosts: int, capfd: pytest.CaptureFixture[str]) -> None:
    stories = STORIES if hosts == 1 else STORIES + ON_TWO_HOSTS
    done = live(hosts, *stories)
    with capfd.disabled():
        sys.stdout.write(f"\n{done.stdout}")
    assert done.returncode == 0, done.stderr


@pytest.mark.proof
@pytest.mark.parametrize("hosts", [pytest.param(1, marks=IN_THE_FAMILYS_HOUSE)])
def test_the_recipes_for_six_wishes(hosts: int, tmp_path: Path) -> None:
    done = live(hosts, "wishes", **environment_at(wishes.START, tmp_path))
    assert done.returncode == 0, done.stderr


@pytest.mark.proof
@pytest.mark.parametrize("hosts", [pytest.param(1, marks=IN_THE_FAMILYS_HOUSE)])
def test_a_gate_of_a_relay_and_a_contact(hosts: int) -> None:
    done = live(hosts, "yard_gate")
    assert done.returncode == 0, done.stderr


@pytest.mark.proof
@pytest.mark.parametrize(
    "story", [pytest.param(name, marks=IN_THE_FAMILYS_HOUSE) for name in ("no_terminal", "home_screen")]
)
def test_the_family_at_the_page(story: str) -> None:
    done = live(1, story)
    assert done.returncode == 0, done.stderr


@pytest.mark.proof
@pytest.mark.parametrize(
    ("code", "finding"), [pytest.param(*bug, id=name, marks=IN_THE_FAMILYS_HOUSE) for name, bug in BUGS.items()]
)
def test_the_oracle_catches_the_bug(code: str, finding: str, tmp_path: Path) -> None:
    (tmp_path / "sitecustomize.py").write_text(code)
    done = live(1, "stopped_gateway", PYTHONPATH=str(tmp_path))
    assert f"LawBroken: {finding}" in done.stderr, done.stderr


@pytest.mark.proof
@pytest.mark.parametrize("hosts", [pytest.param(2, marks=IN_THE_FAMILYS_HOUSE)])
def test_the_family_and_its_phones(hosts: int) -> None:
    done = live(hosts, "open_garage", "coming_home")
    assert done.returncode == 0, done.stderr


@pytest.mark.proof
@pytest.mark.parametrize(
    "story", [pytest.param(name, marks=IN_THE_FAMILYS_HOUSE) for name in ("what_things_are", "units_and_language")]
)
def test_the_family_says_it_once(story: str) -> None:
    done = live(1, story)
    assert done.returncode == 0, done.stderr


@pytest.mark.proof
@pytest.mark.parametrize("hosts", [pytest.param(1, marks=IN_THE_FAMILYS_HOUSE)])
def test_each_picture_of_the_guide_can_still_be_taken(hosts: int, tmp_path: Path) -> None:
    done = live(hosts, "guided_tour", SCREENSHOTS=str(tmp_path))
    assert done.returncode == 0, done.stderr
    assert {file.stem for file in tmp_path.glob("*.png")} == set(guided_tour.PICTURES)


def test_a_new_house_has_no_error(real_house: RealHouse) -> None:
    """A rule reports a missing input only after a while, so the files also run for five minutes of virtual time."""

    async def live_on(house):
        await house.apply((real_house.folder / "house.yaml").read_text())
        await anyio.sleep(300)
        return (await look_at(house, "house")).errors

    real_house.init()
    with real_house.up():
        real_house.until("@.rules.house.hall", bool)
        assert open_errors(real_house) == doctors_findings(real_house) == []
    assert run_house(live_on) == {}


@pytest.mark.proof
@pytest.mark.parametrize(
    "story", [pytest.param(name, marks=IN_THE_FAMILYS_HOUSE) for name in ("children", "costs", "troubles")]
)
def test_people_costs_and_troubles(story: str) -> None:
    done = live(1, story)
    assert done.returncode == 0, done.stderr
