"""The blind of the simulator, which the demo shows."""

from kvagents.knx.datapoints import Datapoint
from kvagents.knx.simulated_blind import MOVE, POSITION, STOP, Blind

UP, DOWN = (Datapoint("1.008").encode(is_down) for is_down in (False, True))


def travel(blind):
    positions = []
    while blind.step():
        positions.append(blind.position)
    return positions


def test_it_travels_to_a_position_and_to_its_ends():
    blind = Blind()
    blind.obey(POSITION, Datapoint("5.001").encode(25))
    assert travel(blind) == [10, 20, 25]
    blind.obey(MOVE, UP)
    assert travel(blind) == [15, 5, 0]


def test_it_stops_on_its_way_and_ignores_a_telegram_of_another_type():
    blind = Blind()
    blind.obey(MOVE, DOWN)
    blind.step()
    blind.obey(STOP, DOWN)
    blind.obey(POSITION, DOWN)
    assert (travel(blind), blind.position) == ([], 10)
