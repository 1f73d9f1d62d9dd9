from kvnode.core.path import Path
from kvnode.node.lead.absences import GRACE_S, SETTLE_S, Absences

AGENTS = {"attic": {"knx/house"}, "cellar": {"knx/house"}, "garage": {"knx/house", "gpio/garage"}}


def absent(absences, now, knx_on, down=("garage",), *, is_caught_up=True):
    absences.step(AGENTS, {"knx/house": knx_on}, set(down), now, is_caught_up=is_caught_up)
    return {Path.from_key(key)[3] for key in absences.statuses}


def test_each_takeover_gets_its_time_while_a_third_host_is_down():
    absences = Absences()
    assert absent(absences, 0, "") == {"gpio"}
    assert absent(absences, 3, "attic") == {"gpio"}
    assert absent(absences, 1000, "") == {"gpio"}
    assert absent(absences, 1000 + GRACE_S, "") == {"gpio", "knx"}


def test_an_agent_returns_only_with_its_readings():
    absences = Absences()
    assert absent(absences, 0, "attic") == {"gpio"}
    assert absent(absences, 1, "attic", down=(), is_caught_up=False) == {"gpio"}
    assert absent(absences, 20, "attic", down=(), is_caught_up=False) == {"gpio"}
    assert absences.next_step() == 20 + SETTLE_S
    assert absent(absences, 20 + SETTLE_S, "attic", down=()) == set()


def test_a_roaming_agent_returns_only_when_a_host_runs_it():
    absences = Absences()
    for now in (0, GRACE_S):
        absent(absences, now, "")
    for now in (100, 200):
        assert "knx" in absent(absences, now, "", down=())
