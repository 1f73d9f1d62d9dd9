"""Secured nodes and agents across metered links, in virtual time: their bytes at rest, and how they judge silence."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from dataclasses import replace
from functools import partialmethod

import pytest

from kvhouse.testing import play, programs
from kvhouse.testing.network import running_place
from kvnode.building.election.reports import HostReports
from kvnode.node.config.model import NodeConfig
from kvnode.node.peers.link import PeerLink

pytestmark = pytest.mark.slow

PACKET_BYTES = 22 + 52 + 52
"""A TLS record, the headers of TCP and IP, and a packet that acknowledges it."""
MONTH_S = 30 * 86_400
SETTLED_S = 200
COUNTED_S = 600
REST = f"run {SETTLED_S + COUNTED_S} s"


class Lines:
    """Gives nodes their `settings`, and records the traffic on the cabin's links and the hosts that count as down."""

    def __init__(self):
        self.settings = defaultdict(dict)
        self.ever_down = set()
        self.bytes = 0

    @property
    def monthly_mb(self):
        return self.bytes / COUNTED_S * MONTH_S / 1e6


@pytest.fixture
def lines(monkeypatch):
    lines = Lines()
    report_down = HostReports.report_down

    def configure(name, **options):
        return replace(NodeConfig(name, **options), **lines.settings[name])

    def count(link, send, *arguments):
        before = link.bytes_out
        send(link, *arguments)
        is_counted = SETTLED_S <= asyncio.get_running_loop().now < SETTLED_S + COUNTED_S
        if is_counted and link.bytes_out > before and "cabin" in (link.name, running_place()):
            lines.bytes += link.bytes_out - before + PACKET_BYTES

    def note_down(reports, down, *arguments):
        lines.ever_down.update(down)
        report_down(reports, down, *arguments)

    monkeypatch.setattr(programs, "NodeConfig", configure)
    monkeypatch.setattr(PeerLink, "flush", partialmethod(count, PeerLink.flush))
    monkeypatch.setattr(PeerLink, "tell", partialmethod(count, PeerLink.tell))
    monkeypatch.setattr(HostReports, "report_down", note_down)
    return lines


@pytest.mark.parametrize(("metered", "agent_on"), [("cabin", "cabin"), ("hub", "cabin"), ("cabin", "hub")])
def test_a_link_with_one_idle_agent_needs_less_than_40_mb_a_month(lines, metered, agent_on):
    lines.settings[metered] = {"metered": True}
    play(f"""
        hosts hub cabin
        agent http one on {agent_on}
        {REST}
    """)
    assert 10 < lines.monthly_mb < 40


def test_a_view_keeps_the_house_off_the_line_and_at_its_usual_pace(lines):
    lines.settings["cabin"] = {"metered": True, "view": ("home.cabin", "agent.http.cabin")}
    play(f"""
        hosts hub cabin
        device meter modbus on hub
        sensor home.power on meter {{interval: 20}}
        agent http cabin on cabin
        {REST}
        expect @.status.agent.modbus.meter has {{every: 60}}
        expect @.status.agent.http.cabin has {{every: 180}}
    """)
    assert 10 < lines.monthly_mb < 40


def test_a_quiet_host_is_trusted_and_a_dead_one_is_reported(lines):
    lines.settings["cabin"] = {"metered": True}
    house = """
        hosts hub cabin
        router
        device pins gpio on cabin
        contact home.door on pins
        agent http one on hub
        run 400 s
        expect home.door is fresh on hub
        expect no errors but not_configured
    """
    play(house)
    assert not lines.ever_down
    play(f"""
        {house}
        power off cabin
        run 125 s
        expect home.door is lost on hub
        power on cabin
        within 30 s expect home.door is fresh on hub
        within 30 s expect no errors but not_configured
    """)
    assert lines.ever_down == {"cabin"}


STANDBY = """
    hosts hub cabin
    router
    agent rules house on hub
    run 10 s
    agent rules house on cabin
"""


def test_a_standby_stays_quiet_and_takes_over_from_a_dead_lead(lines):
    lines.settings["cabin"] = {"metered": True}
    play(f"""
        {STANDBY}
        {REST}
        expect @.claims.rules.house has {{token: 1}}
        expect no errors but not_configured
        power off hub
        run 95 s
        expect cabin leads
        power on hub
        run 40 s
        expect hub leads
        expect no errors but not_configured
    """)
    assert 10 < lines.monthly_mb < 50


@pytest.mark.parametrize("fault", ["suspend cabin\nrun 8 s\nwake cabin", "restart node@cabin", "slow hub by 4 s"])
def test_a_standby_does_not_replace_a_lead_that_is_alive(lines, fault):
    lines.settings["cabin"] = {"metered": True}
    play(f"""
        {STANDBY}
        run 40 s
        {fault}
        run 90 s
        expect hub leads
        expect @.claims.rules.house has {{token: 1}} on cabin
    """)
    assert not lines.ever_down


def test_a_metered_member_does_not_delay_a_takeover_within_the_house(lines):
    lines.settings["cabin"] = {"metered": True}
    play("""
        hosts attic cellar cabin
        router
        agent rules house on attic
        agent http one on cabin
        run 10 s
        agent rules house on cellar
        run 60 s
        power off attic
        run 5 s
        expect @.claims.rules.house has {token: 2} on cellar
        run 120 s
        expect cellar leads
        expect @.claims.rules.house has {token: 2, released: false} on cellar
    """)
    assert lines.ever_down == {"attic"}
