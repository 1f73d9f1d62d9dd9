"""The manual's "Remove a host", and the ways to stray from it: ``python -m tests.failover.leaving PART``."""

from __future__ import annotations

import sys

from kvnode.cli.trust.key_files import RECOVERY_FILE
from tests.failover.advice import said, until_said
from tests.failover.hall import BROKER, Hall, hall_with
from tests.failover.lan import ADDRESS, Host, expect_content_doctor
from tests.failover.tour import say

REMOVED = "was removed from the cluster, so it no longer leads"


def typed(host: Host, command: str) -> str:
    output = said(host, *command.split())
    sys.stderr.write(f"{host.name}$ kv {command}\n{output}\n")
    return output


def recovery_code(founder: Host) -> str:
    return (founder.card / "kvnode/admin" / RECOVERY_FILE).read_text()


def write_file(hall: Hall, host: Host) -> None:
    (host.card / "house/house.yaml").write_text(hall.house_file())


def delete_founder(hall: Hall) -> None:
    """Take the first two steps on cellar, which needs an admin key and the broker's options."""
    attic, cellar, *_ = hall.hosts
    cellar.kv("cluster", "recover", typed=recovery_code(attic))
    del hall.options["attic"]
    write_file(hall, cellar)
    assert "loses the options that it has inherited (users)" in typed(cellar, "plan house")
    hall.options["cellar"] = {"broker": {"users": str(cellar.card / "kvagents/mqtt/users")}}
    write_file(hall, cellar)
    output = typed(cellar, "apply house --yes")
    assert "run kv cluster remove attic" in output
    assert "loses" not in output


def uninstall(host: Host) -> str:
    """There is no systemd here, so the units are only written and deleted."""
    host.kv("up", "house", "--install", "--user", "--no-start")
    return typed(host, "up --uninstall --user")


def expect_stood_down(hall: Hall, host: Host, lead: Host) -> None:
    until_said(host, "doctor", REMOVED)
    hall.expect_no_change()
    assert len(host.complaints()) == 1
    assert REMOVED in host.log
    assert hall.holders() == [lead.name]


def founder() -> None:
    """The lead leaves, which has invited the two others."""
    with hall_with({"attic": BROKER, "cellar": {}, "shed": {}}) as hall:
        attic, cellar, shed = hall.hosts
        hall.start()
        delete_founder(hall)
        hall.expect_lead(cellar, [cellar, shed])
        hall.expect_no_change()
        assert "kv cluster remove attic" in typed(cellar, "doctor")
        assert "kv cluster admin remove root@attic" in typed(cellar, "cluster remove attic")
        expect_stood_down(hall, attic, cellar)
        assert ADDRESS not in uninstall(attic)
        attic.stop()
        cellar.kv("cluster", "admin", "remove", "root@attic", typed=recovery_code(attic))
        expect_content_doctor([cellar, shed])
        say("passed: the founder has left")

        assert ADDRESS not in uninstall(shed)
        shed.stop()
        until_said(cellar, "doctor", "no other host can take the house's address")
        assert shed.up(), shed.log
        until_said(cellar, "doctor", "without cellar", is_there=False)
        expect_content_doctor([cellar, shed])
        for command in ("doctor", "status", "agent status", "errors"):
            assert "attic" not in typed(shed, command)
        cellar.power_off()
        hall.expect_no_change()
        say("passed: the others go on, also after a restart")


def dead() -> None:
    """The founder is dead, and one host remains. Later, the dead one is repaired."""
    with hall_with({"attic": BROKER, "cellar": {}}) as hall:
        attic, cellar = hall.hosts
        hall.start()
        attic.power_off()
        hall.expect_no_change()
        until_said(cellar, "doctor", "kv cluster remove attic")
        assert "everything keeps running" not in typed(cellar, "plan house")
        delete_founder(hall)
        typed(cellar, "cluster remove attic")
        expect_content_doctor([cellar])
        hall.expect_no_change()
        say("passed: a dead host has left")

        cellar.stop()
        assert cellar.up(), cellar.log
        assert attic.up(), attic.log
        expect_stood_down(hall, attic, cellar)
        expect_content_doctor([cellar])
        assert "attic" not in typed(cellar, "doctor")
        assert "lose their connection: the page in your browser, hall;" in uninstall(cellar)
        say("passed: it stands down when it is back")


def hasty() -> None:
    """The lead is removed while the file still lists it, and then admitted again."""
    with hall_with({"attic": BROKER, "cellar": {}}) as hall:
        attic, cellar = hall.hosts
        hall.start()
        attic.kv("cluster", "lead", "cellar")
        hall.expect_no_change()
        typed(attic, "cluster remove cellar")
        expect_stood_down(hall, cellar, attic)
        until_said(attic, "doctor", "no other host can take the house's address")
        assert "retire" not in typed(attic, "doctor")
        typed(cellar, "doctor")
        say("passed: a removed lead stands down")

        attic.kv("cluster", "admit", "cellar")
        hall.expect_lead(cellar, hall.hosts)
        hall.expect_no_change()
        expect_content_doctor(hall.hosts, but=("becomes a member again", "was closed by another node"))
        say("passed: it is admitted again")


if __name__ == "__main__":
    {"founder": founder, "dead": dead, "hasty": hasty}[sys.argv[1]]()
