"""Random histories of several hosts; :mod:`.histories` runs more of them, and shows one."""

from __future__ import annotations

import pytest

from tests.agents.mqtt.histories import history

# What went wrong once, while the rules were found.
KNOWN = (35, 71, 108, 118, 190)


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [KNOWN, range(20)], ids=["known", "first"])
def test_all_hear_the_truth_in_the_end(seeds: tuple[int, ...] | range) -> None:
    for seed in seeds:
        wrong, world = history(seed)
        assert not wrong, f"python -m tests.agents.mqtt.histories --trace {seed}"
        assert not world.seen["out of order at own host, links whole"], seed


@pytest.mark.slow
def test_devices_that_take_new_ids_are_shown_truly_too() -> None:
    for seed in (*range(20), 254, 369, 992):
        assert not history(seed, new_ids=True)[0], f"python -m tests.agents.mqtt.histories --trace {seed} --new-ids"


@pytest.mark.proof
@pytest.mark.timeout(3_600)
def test_many_histories() -> None:
    for seed in range(20, 2_000):
        assert not history(seed)[0], f"python -m tests.agents.mqtt.histories --trace {seed}"
        assert not history(seed, new_ids=True)[0], f"python -m tests.agents.mqtt.histories --trace {seed} --new-ids"
