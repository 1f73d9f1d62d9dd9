"""An agent's own entries never add to its rights."""

from kvagents.framework.running import rights
from kvagents.framework.running.survey import survey
from kvnode.core.path import Path

ROOT = Path.parse("agent.modbus.house")


def rules_of(entries, by_agent=(), held=()):
    found = survey(entries)
    uses = rights.without_widening(found.uses, set(by_agent), {"modbus-house": list(held)})
    return rights.grants_of(found, [ROOT], uses)["modbus-house"]


def test_many_entries_within_its_rights_do_not_shorten_its_other_rules():
    entries = {
        ROOT: {"host": "meter.lan"},
        ROOT / "found": {"dest": "home.found"},
        ROOT / "lamp": {"register": 0, "dest": "home.hall.lamp"},
    }
    held = rules_of(entries)
    own = {ROOT / f"n{n}": {"register": n, "dest": f"home.found.value-{n}"} for n in range(300)}
    del entries[ROOT / "found"]
    after = rights.rights_from(rules_of(entries | own, own, held))
    assert after.may(("home", "found", "value-7"), "write")
    assert after.may(("home", "hall", "lamp"), "write")
    assert not after.may(("home", "hall", "lock"), "write")
