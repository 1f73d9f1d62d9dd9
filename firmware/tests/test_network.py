import json
import select

import fakes
from fakes import world

from kvsat.board.boot import Boot
from kvsat.ports import esp32
from kvsat.ports.tcp import Dialer


def start(cause=fakes.PWRON_RESET):
    world.cause = cause
    port = esp32.Port()
    port.receive = lambda wait_ms: b""
    return Dialer(port, {"name": "x", "wifi": ["net", "secret"], "agents": [["127.0.0.1", 1]]}, Boot(fakes))


def after(line, ms):
    world.ticks += ms
    return line.receive(0)


def reset_while_joining(line, cause):
    """Start again with the state file as it was inside the Wi-Fi driver."""
    states = []

    def note():
        with open("state.json") as file:
            states.append(json.load(file))

    world.radio = note
    after(line, 300000)
    with open("state.json", "w") as file:
        json.dump(states[0], file)
    return start(cause)


def test_an_error_of_the_wifi_driver_is_logged_and_tried_again():
    def fail():
        raise RuntimeError("Wifi Unknown Error 0x0101")

    line, world.radio = start(), fail
    assert after(line, 0) is None
    assert "0x0101" in line.port.lines[0]
    world.radio = lambda: None
    after(line, 1000)
    assert world.calls == [("net", "secret")]


def test_a_socket_that_fails_and_cannot_be_closed_is_dropped():
    line = start()
    world.calls.append("connected")
    assert (after(line, 0), line.socket) == (None, None)


def test_a_reset_by_the_radio_is_not_a_crash_and_gives_the_rules_five_minutes():
    for cause in (fakes.WDT_RESET, fakes.PWRON_RESET):
        line = start()
        for _ in range(5):
            line = reset_while_joining(line, cause)
            assert (line.boot.state, line.boot.reason) == ("run", "wifi")
        world.calls.clear()
        after(line, 299999)
        assert not world.calls
        after(line, 1)
        assert world.calls
        assert start(fakes.WDT_RESET).boot.reason == "watchdog"


def test_a_version_that_hangs_the_radio_fails_its_trial():
    start().boot.save(trial=("ba", "label"))
    assert reset_while_joining(start(), fakes.WDT_RESET).boot.saved["rejected"] == ["label", "watchdog"]


def test_a_radio_that_claims_to_be_connected_is_restarted_after_five_minutes_without_an_agent():
    line = start()
    world.calls.append("connected")
    after(line, 0)
    for restarts in range(3):
        after(line, 290000)
        assert world.calls[1:] == ["radio off", ("net", "secret")] * restarts
        after(line, 10000)
    assert reset_while_joining(line, fakes.WDT_RESET).boot.reason == "wifi"


def test_the_radio_stays_on_if_an_agent_was_heard_lately():
    class Agent:
        def modify(self, *arguments):
            pass

        def poll(self, wait_ms):
            return [(self, select.POLLIN)]

        def recv(self, size):
            return b"ping"

    line = start()
    after(line, 0)
    line.socket = line.poll = Agent()
    assert after(line, 600000) == b"ping"
    line.socket = None
    after(line, 290000)
    assert "radio off" not in world.calls
