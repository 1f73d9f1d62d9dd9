"""Random scripts against the real mosquitto and our brokers. :mod:`.comparison.play` repeats a seed."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from kvagents.mqtt.codec import Connect, Publish, Subscribe, Subscription
from kvnode.client import sync
from tests.agents.mqtt.comparison.accepted import Accepted
from tests.agents.mqtt.comparison.play import Comparison
from tests.agents.mqtt.comparison.systems import Hosts, Login, Mosquitto, System
from tests.agents.mqtt.comparison.wire import drain

SCRIPTS_AT_ONCE = 100


def expect_no_difference(comparison: Comparison) -> None:
    assert not comparison.failures, min(comparison.failures, key=len)
    assert sum(script.compared for script in comparison.scripts) > 10 * len(comparison.scripts)


@pytest.mark.slow
@pytest.mark.integration
@pytest.mark.needs("mosquitto")
@pytest.mark.timeout(600)
def test_some_scripts_on_two_hosts(tmp_path):
    with ExitStack() as stack:
        comparison = Comparison(tmp_path, stack, hosts=2, seeds=[*range(20), 21, 31, 59, 76, 81])
        comparison.play()
    expect_no_difference(comparison)


@pytest.mark.proof
@pytest.mark.needs("mosquitto")
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("hosts", [1, 2])
@pytest.mark.parametrize("first", range(0, 500, SCRIPTS_AT_ONCE))
def test_many_scripts(tmp_path, hosts, first):
    with ExitStack() as stack:
        comparison = Comparison(tmp_path, stack, hosts=hosts, seeds=range(first, first + SCRIPTS_AT_ONCE))
        comparison.play()
        comparison.outwait_old_wills()
        with sync.connect(comparison.hosts.nodes[0].address) as kv:
            assert not kv.conflicts()
    expect_no_difference(comparison)


def heard_after_a_backlog(system: System) -> list[int]:
    """A reader sleeps through more than the sockets hold. The last message has QoS 0."""
    system.set_logins({"anna": Login("camera")})
    reader, writer = (system.dial(host, Connect(4, "", username="anna", password=b"first")) for host in (0, 1))
    reader.request(Subscribe(0, (Subscription("camera", 1),)))
    drain(reader)
    for number in range(401):
        writer.request(Publish("camera", b"%20000d" % number, qos=int(number < 400), retain=number % 3 == 0))
        drain(writer)
    system.settle()
    reader.read_until(lambda: len(reader.messages) > 400)
    return [int(message.payload) for message in reader.messages]


@pytest.mark.proof
@pytest.mark.needs("mosquitto")
def test_a_reader_that_is_far_behind_gets_all_in_order(tmp_path):
    with ExitStack() as stack:
        expected = heard_after_a_backlog(Mosquitto(tmp_path / "mosquitto", stack))
        assert heard_after_a_backlog(Hosts(tmp_path / "hosts", stack, 2)) == sorted(expected)


@pytest.mark.parametrize("difference", Accepted)
def test_the_reference_lists_each_accepted_difference(difference):
    page = (Path(__file__).parents[3] / "docs/reference/mqtt.md").read_text(encoding="utf-8")
    assert f"\n| {difference.value} |" in page
