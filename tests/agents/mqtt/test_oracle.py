"""Adopted devices read and command what the real Home Assistant does."""

import json
import subprocess
import sys

import pytest

from tests.agents.hass.proof.install import install
from tests.agents.mqtt.announcements import ENTITIES
from tests.agents.mqtt.oracle import RELEASE


@pytest.mark.proof
@pytest.mark.timeout(1_800)
def test_states_and_commands_are_those_of_home_assistant():
    install(RELEASE)
    done = subprocess.run(
        [sys.executable, "-m", "tests.agents.mqtt.oracle"], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    counts = json.loads(done.stdout)
    assert counts["read alike"] == len(ENTITIES) - 2, "all but the button and the trigger"
    assert counts["commanded alike"] >= 17
