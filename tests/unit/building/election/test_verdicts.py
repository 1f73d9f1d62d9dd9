from kvnode.building.election.verdicts import Verdicts
from kvnode.core.ticks import Dot


class Node:
    def __init__(self):
        self.has = 0
        self.verdicts = Verdicts(lambda host, dot: dot is None or dot.tick <= self.has)

    def on_heartbeat(self, tick, run="cellar~1", *, was_separated=False):
        self.verdicts.on_heartbeat("cellar", tick and Dot(run, tick), 0.0, was_separated=was_separated)

    def is_current(self, *, is_separated=False):
        self.verdicts.step({"cellar"} if is_separated else set())
        return "cellar" in self.verdicts.current()


def test_a_host_is_current_once_the_writes_up_to_its_first_heartbeat_are_here():
    node = Node()
    node.on_heartbeat(5)
    node.on_heartbeat(9)
    assert not node.is_current()
    assert not node.verdicts.has_news()
    node.has = 5
    assert node.verdicts.has_news()
    assert node.is_current()


def test_after_a_separation_a_later_heartbeat_counts():
    node = Node()
    node.has = 5
    node.on_heartbeat(5)
    assert not node.is_current(is_separated=True)
    node.on_heartbeat(8)
    assert not node.is_current()
    node.has = 8
    assert node.is_current()


def test_a_quick_restart_is_a_new_meeting():
    node = Node()
    node.has = 5
    node.on_heartbeat(5)
    assert node.is_current()
    before = node.verdicts.current()
    node.on_heartbeat(1, "cellar~2")
    assert node.is_current()
    assert node.verdicts.current() != before


def test_a_host_of_an_earlier_release_names_no_write():
    node = Node()
    node.on_heartbeat(None)
    assert node.is_current()
