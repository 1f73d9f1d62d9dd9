"""Several brokers over one replicated tree, in virtual time: do the rules of :mod:`kvagents.mqtt.tree` hold?

One seed is one history. Two to four hosts, each with a simulated node and the real broker, connections and codec;
devices with a retained will ``offline`` that say ``online`` after each CONNACK; two subscribers at each host, one with
a session that stays. Hosts, nodes and brokers are killed, brokers stopped for a while, links cut and slowed; devices
move, vanish, or say goodbye. Then all is healed and quiet, and the last word that each subscriber has heard of each
device has to be the truth.

    python -m tests.agents.mqtt.histories 1000          so many histories
    python -m tests.agents.mqtt.histories --trace 17    one, told

With ``--new-ids`` at the end, the devices take a new client id for each connection.
"""

from __future__ import annotations

import sys
from collections import Counter

from kvnode.core.path import Path
from tests.agents.mqtt.sim_clients import Device
from tests.agents.mqtt.sim_hosts import Host
from tests.agents.mqtt.sim_nodes import SimLink, Time, meshed

FOR_GOOD = 1e9
LINKS = ("cut", "isolate", "slow")
PROCESSES = ("broker", "node", "host", "stop")
DEVICES = ("move", "move", "reset", "vanish", "goodbye", "measure", "measure", "burst", "burst")
TROUBLES = (*LINKS, *PROCESSES, *DEVICES)


class World(Time):
    def __init__(self, seed: int, *, hosts: int | None = None, devices: int | None = None, trace: bool = False) -> None:
        super().__init__(seed)
        self.trace = trace
        self.seen: Counter[str] = Counter()
        self.broke = False
        self.heir_dies = False
        self.nodes, self.links = meshed(self, "ABCD"[: hosts or self.rng.choice((2, 2, 3, 3, 4))])
        self.hosts = {name: Host(self, node) for name, node in self.nodes.items()}
        count = self.rng.choice((1, 2, 3)) if devices is None else devices
        self.devices = [Device(self, f"d{number}") for number in range(count)]
        self.focus = self.rng.random() < 0.7
        """Most troubles meet the same device, and the host that it is connected to."""

    def say(self, *words: object) -> None:
        if self.trace:
            sys.stdout.write(f"{self.now:8.3f} {' '.join(map(str, words))}\n")


def trouble(world: World) -> None:
    """One thing that goes wrong, or one that devices do."""
    rng = world.rng
    host = world.hosts[rng.choice(sorted(world.hosts))]
    link, device = rng.choice(world.links), rng.choice(world.devices)
    if world.focus and rng.random() < 0.8:
        device = world.devices[0]
        host = device.host or host
    back = rng.choice((0.2, 3, 12, 40, 70))
    what = rng.choice(TROUBLES)
    world.say("**", what, host.node.name, device.name, f"{back} s")
    if what in LINKS:
        trouble_with_links(world, what, link, host, back)
    elif what in PROCESSES:
        trouble_with_processes(world, what, host, back)
    else:
        something_of_devices(world, what, device, back)


def trouble_with_links(world: World, what: str, link: SimLink, host: Host, back: float) -> None:
    if what == "slow":
        link.slow = world.rng.choice((0.05, 0.5, 3))
        world.after(back, setattr, link, "slow", 0.001)
        return
    world.broke = True
    for one in [link] if what == "cut" else host.node.links:
        one.cut()
        world.after(back, one.heal)


def trouble_with_processes(world: World, what: str, host: Host, back: float) -> None:
    if what == "stop":
        if host.up and not host.stopped:
            host.stopped = True
            world.after(back, host.go_on)
        return
    if what in ("broker", "host"):
        if what == "host" and world.rng.random() < 0.3 and all(node.up for node in world.nodes.values()):
            back, host.dead = FOR_GOOD, True
        host.kill()
        world.after(back, lambda: host.up or host.dead or host.start())
    if what in ("node", "host"):
        world.broke = True
        host.node.stop()
        world.after(back, host.node.start)
        for one in host.node.links:
            world.after(back + world.rng.uniform(0.1, 2), one.heal)


def something_of_devices(world: World, what: str, device: Device, back: float) -> None:
    if what in ("move", "reset"):
        device.leave(silent=what == "move")
        world.after(world.rng.choice((0.01, 0.5, 3)), device.connect)
    elif what == "measure":
        device.measure()
    elif what == "burst":
        device.burst()
    else:
        if what == "goodbye":
            device.goodbye()
        else:
            device.leave(silent=world.rng.random() < 0.5)
        device.on = False
        if world.rng.random() < 0.6:
            world.after(back, switch_on, device)


def switch_on(device: Device) -> None:
    device.on = True
    device.connect()


def history(seed: int, *, trace: bool = False, new_ids: bool = False) -> tuple[set[str], World]:
    """One history; gives what is wrong at its end."""
    world = World(seed, trace=trace)
    for device in world.devices:
        device.takes_new_ids = new_ids
    at = 20.0
    for _ in range(world.rng.choice((1, 2, 3, 5, 8))):
        world.run(at)
        trouble(world)
        at += world.rng.choice((0.003, 0.1, 2, 15, 45))
    world.run(at + 75)  # by now all that was killed has started again, but for one host
    world.say("** quiet")
    for link in world.links:
        link.heal()
    world.run(world.now + 240)
    wrong = set(verdicts(world))
    world.say("wrong:", wrong or "nothing")
    return wrong, world


def verdicts(world: World) -> list[str]:
    wrong = []
    for device in world.devices:
        truth = b"online" if device.ready else b"offline"
        for host in world.hosts.values():
            for subscriber in host.subscribers if host.up else ():
                said = subscriber.last.get(f"{device.name}/avail")
                if said != truth and (said is not None or device.ready):
                    wrong.append(f"{truth.decode()} but shown {said and said.decode()}")
        state = Path(("mqtt", device.name, "state"))
        up = [node for node in world.nodes.values() if node.up]
        shown = {int(version.value) if (version := node.shown(state)) else 0 for node in up}
        if len(up) == len(world.nodes) and (len(shown) > 1 or min(shown) < device.stored):
            wrong.append("an older value is retained")
    return wrong + conflicts(world)


def conflicts(world: World) -> list[str]:
    """Name the brokers' own records, and the topics of wills, that would ask a person for a decision."""
    left = []
    for node in world.nodes.values():
        for path, versions in node.tree.items():
            is_own = path[0] == "@" or any(version.author.startswith("will") for version in versions)
            if node.up and is_own and any(version.value != versions[0].value for version in versions):
                left.append(f"a conflict at {path}")
    return left


def survey(seeds: range, *, new_ids: bool) -> str:
    wrong: Counter[str] = Counter()
    first: dict[str, int] = {}
    flaps, seen = 0, Counter[str]()
    for seed in seeds:
        found, world = history(seed, new_ids=new_ids)
        flaps += any(device.flaps for device in world.devices)
        seen += world.seen
        for text in found:
            wrong[text] += 1
            first.setdefault(text, seed)
    parts = [f"{count} {text} (seed {first[text]})" for text, count in wrong.most_common()]
    return f"{'; '.join(parts) or 'all hold'}; flaps in {flaps}; {dict(seen)}"


if __name__ == "__main__":
    if sys.argv[1] == "--trace":
        history(int(sys.argv[2]), trace=True, new_ids="--new-ids" in sys.argv)
    else:
        sys.stdout.write(survey(range(int(sys.argv[1])), new_ids="--new-ids" in sys.argv) + "\n")
