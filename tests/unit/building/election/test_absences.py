from kvnode.building.election.absences import GRACE_S, Absences
from kvnode.core.path import Path

AGENTS = {"attic": {"knx/house"}, "cellar": {"knx/house"}, "garage": {"knx/house", "gpio/garage"}}


class Host:
    def __init__(self):
        self.status = "first"
        self._absences = Absences(lambda key: self.status)

    def absent(self, now, knx_on, down=("garage",), catching_up=()):
        current = AGENTS.keys() - {*down, *catching_up}
        self._absences.step(AGENTS, {"knx/house": knx_on}, set(down), current, now)
        return {Path.from_key(key)[3] for key in self._absences.statuses}


def test_each_takeover_gets_its_time_while_a_third_host_is_down():
    host = Host()
    assert host.absent(0, "") == {"gpio"}
    assert host.absent(3, "attic") == {"gpio"}
    assert host.absent(1000, "") == {"gpio"}
    assert host.absent(1000 + GRACE_S, "") == {"gpio", "knx"}


def test_an_agent_returns_when_its_host_is_current_however_long_that_takes():
    host = Host()
    assert host.absent(0, "attic") == {"gpio"}
    assert host.absent(1000, "attic", down=(), catching_up=["garage"]) == {"gpio"}
    assert host.absent(1000, "attic", down=()) == set()


def test_a_roaming_agent_returns_when_a_host_runs_it_and_it_has_reported():
    host = Host()
    for now in (0, GRACE_S):
        host.absent(now, "")
    assert host.absent(100, "", down=()) == {"knx"}
    assert host.absent(200, "attic", down=()) == {"knx"}
    host.status = "second"
    assert host.absent(200, "attic", down=()) == set()
