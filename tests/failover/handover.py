"""The lead moves as planned, and no device notices: ``python -m tests.failover.handover PART``."""

from __future__ import annotations

import json
import sys
import time
from pathlib import Path

from kvagents.rules.engine.state_rules import LAPSE_AFTER
from tests.failover.hall import BROKER, hall_with
from tests.failover.lan import ADDRESS, Machine, expect_content_doctor, ip, until
from tests.failover.tour import say, standing_of
from tests.support.releases import environment_of

MORE_VALUES = {f"home.probe{number}": {"mqtt": {"topic": f"probe/{number}"}} for number in range(500)}
"""With these, the new lead's rules are at work before its mqtt agent."""


def planned() -> None:
    with hall_with({"attic": BROKER, "cellar": {}}) as hall:
        attic, cellar = hall.hosts
        for host in hall.hosts:
            (host.card / "house/more.yaml").write_text(json.dumps({"values": MORE_VALUES}))
        hall.start()
        time.sleep(LAPSE_AFTER.total_seconds())  # the reading is then older than a rule's grace
        for lead in (attic, cellar, attic):
            lead.stop()
            hall.expect_no_change()
            assert lead.up(), lead.log
            until(lambda: all(standing_of(host).covered for host in hall.hosts), "a standby")
            say(f"passed: a restart of {lead.name}")
        for lead in (attic, cellar):
            attic.kv("cluster", "lead", lead.name)
            hall.expect_no_change()
            say(f"passed: kv cluster lead {lead.name}")

        printer = Machine("printer", ADDRESS)
        until(lambda: any("answers for" in text for text in cellar.complaints()), "the doctor's warning")
        ip("-4 addr flush dev eth0", printer.enter)
        expect_content_doctor(hall.hosts)
        hall.expect_no_change()
        say("passed: another machine takes the address")


def metered(older: str = "", release: str = "") -> None:
    """The host `older` runs the `release` that is unpacked there."""
    with hall_with({"attic": BROKER, "cabin": {"node": {"metered": True}}}) as hall:
        attic, cabin = hall.hosts
        for host in hall.hosts:
            if host.name == older:
                host.release = environment_of(Path(release))
        hall.start()
        attic.stop()
        hall.expect_lead(cabin, [cabin])
        assert attic.up(), attic.log
        hall.expect_lead(attic, hall.hosts, 150)
        cabin.plug(False)
        hall.expect_no_change()
        say("passed: the leak rule at home works without the cabin's line")


if __name__ == "__main__":
    {"planned": planned, "metered": metered}[sys.argv[1]](*sys.argv[2:])
