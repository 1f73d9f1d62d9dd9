"""Decides where agents and rules run in a house with several hosts. Pure.

An agent that is listed under one host is *pinned* there. One that is listed under none *roams* among all hosts that may
lead, unless it is a controller whose outputs are all pinned to one host: then it runs there, so that a host that is cut
off goes on controlling its own devices. The same holds for single rules, which move to an agent named after the host.
A rule that switches no device follows its sensors instead; see :mod:`kvhouse.files.sensing_rules`.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from kvagents.framework.planning.use import WRITES, Tie
from kvagents.framework.running.survey import Survey, survey
from kvhouse.files.model import Host, House
from kvhouse.files.sensing_rules import SensingRules
from kvnode.core.path import Path
from kvnode.model.roles import Role

HOUSE_RULES: Final = Path(("agent", "rules", "house"))
_LOOPBACK_URL: Final = re.compile(r"https?://(localhost\b|127\.|\[::1\])", re.IGNORECASE)


def place_agents(house: House) -> list[str]:
    """Give hosts to the agents that the files list under none. Return the mistakes."""
    _unpin_hass(house)
    unlisted = [root for root in house.agents if not hosts_of(house, root)]
    if not unlisted:
        return []
    found = _survey(house)
    outputs = _outputs(found)
    leading = [host for host in house.hosts.values() if host.may_lead]
    problems = []
    for root in unlisted:
        key = root[1] if root[2] == "house" else Path(root[1:])
        if not leading or needs_a_host(found, root):
            why = "it opens devices or runs programs of one host" if leading else "no host may lead"
            problems.append(house.agents[root].says(f"{why}; add {key}: {{}} to one of the hosts"))
        elif (name := _host_of_controller(house, found, root, outputs)) is not None:
            house.hosts[name].agents[root] = None
        else:
            is_on_each = root in found.kinds and found.kinds[root].instances == "each"
            for host in house.hosts.values() if is_on_each else leading:
                host.agents[root] = None
    if HOUSE_RULES in unlisted:
        _move_rules(house, found, outputs)
    return problems


def hosts_of(house: House, root: Path) -> list[str]:
    """Return the hosts that run an agent."""
    return [name for name, host in house.hosts.items() if root in host.agents]


def _unpin_hass(house: House) -> None:
    """Let a ``hass`` without options roam. A takeover lists it under its host, since it may have no entry."""
    for root in (root for root in house.agents if root[1] == "hass"):
        hosts = [house.hosts[name] for name in hosts_of(house, root)]
        if len(hosts) == 1 and hosts[0].may_lead and not _is_local_hass(house, hosts[0], root):
            del hosts[0].agents[root]


def _is_local_hass(house: House, host: Host, root: Path) -> bool:
    options = host.agents[root]
    if options is not None and options.value:
        return True
    entry = house.entries.get(root / "adopted")
    return isinstance(entry, dict) and _LOOPBACK_URL.match(str(entry.get("url"))) is not None


def _survey(house: House) -> Survey:
    """Plan the agents. The rules take longest, and matter only if there is a pinned agent for them to follow."""
    if any(host.agents for host in house.hosts.values()):
        return survey({path: _as_enabled(path, entry) for path, entry in house.entries.items()}, house.agents)
    entries = {path: value for path, value in house.entries.items() if not path.is_below(HOUSE_RULES)}
    return survey(entries, house.agents.keys() - {HOUSE_RULES})


def _as_enabled(path: Path, entry: Any) -> Any:
    """A disabled rule is placed like a running one. In another agent, it would lose its state and its holds."""
    if path.is_below(HOUSE_RULES) and isinstance(entry, dict):
        return {key: value for key, value in entry.items() if key != "enabled"}
    return entry


def needs_a_host(found: Survey, root: Path) -> bool:
    """Return True if an agent cannot move. A port on which it is dialled does not count: any host can open that."""
    return root in found.kinds and Tie.HOST in found.ties(root) and found.kinds[root].tie is not Tie.DIALLED


def runs_beside_devices(found: Survey, root: Path, host: str, pinned: Collection[Path]) -> bool:
    """Return True if a controller would be of no use on another host. `pinned` are the agents that only `host` runs.

    That holds if it commands only their devices. The rules that were moved to a host may instead follow its sensors.
    """
    if root not in found.kinds or found.kinds[root].role is not Role.CONTROLLER:
        return False
    outputs = _outputs(found)
    if any(Path(found.points[point].config[:3]) not in pinned for point in outputs[root]):
        return False
    if root.parent != HOUSE_RULES.parent:
        return bool(outputs[root])
    return root[2] == host or all(outputs[Path(rule[:4])] for rule in found.plans[root].plan.bindings)


def _outputs(found: Survey) -> defaultdict[Path, set[Path]]:
    """Return the points of other agents that each agent commands, and each subtree directly below an agent."""
    commands = {source.set: path for path, source in found.points.items() if source.set is not None}
    outputs = defaultdict[Path, set[Path]](set)
    for use in found.uses:
        if use.mode != WRITES or not isinstance(use.target, Path):
            continue
        point = commands.get(use.target, use.target)
        agent = Path(use.entry[:3])
        if point in found.points and not found.points[point].config.is_below(agent):
            outputs[agent].add(point)
            outputs[Path(use.entry[:4])].add(point)
    return outputs


def _sole_host(house: House, found: Survey, outputs: set[Path]) -> str | None:
    """Return the host to which all these points are pinned."""
    placements = {tuple(hosts_of(house, Path(found.points[point].config[:3]))) for point in outputs}
    if len(placements) != 1:
        return None
    (hosts,) = placements
    return hosts[0] if len(hosts) == 1 else None


def _host_of_controller(house: House, found: Survey, root: Path, outputs: defaultdict[Path, set[Path]]) -> str | None:
    is_controller = root in found.kinds and found.kinds[root].role is Role.CONTROLLER
    name = _sole_host(house, found, outputs[root]) if is_controller else None
    if name is not None and root == HOUSE_RULES and house.hosts[name].is_remote:
        # A rule that only reports a leak at home must not follow the others to a cabin.
        has_other_rules = any(not outputs.get(Path(rule[:4])) for rule in found.plans[root].plan.bindings)
        if has_other_rules or house.hosts[name].has_view:
            return None
    return name


def _move_rules(house: House, found: Survey, outputs: Mapping[Path, set[Path]]) -> None:
    """Move rules beside their outputs. Rules that share an output or a group stay together, because ranks need that."""
    of_rules = {top: points for top, points in outputs.items() if top.parent == HOUSE_RULES}
    hosts = hosts_of(house, HOUSE_RULES)
    moving = defaultdict[str, set[Path]](set)
    for tops, points in _connected(of_rules):
        name = _sole_host(house, found, points)
        if name is None or HOUSE_RULES.parent / (name,) in found.plans:
            continue
        if len(hosts) > 1 or (house.hosts[name].is_remote and name not in hosts):
            moving[name] |= tops
    for name, tops in _beside_sensors(house, found):
        if hosts != [name]:
            moving[name] |= tops
    for name, tops in moving.items():
        _move(house, tops, name)
    if moving and not any(path.is_below(HOUSE_RULES) for path in house.entries):
        house.entries[HOUSE_RULES] = {}  # it stays for the rules that are made on the page


def _beside_sensors(house: House, found: Survey) -> Iterator[tuple[str, set[Path]]]:
    """Yield the rules without outputs that belong on a distant host. Rules that set the same value stay together."""
    if HOUSE_RULES not in found.plans or not any(host.is_distant for host in house.hosts.values()):
        return
    rules = SensingRules(house, found, HOUSE_RULES)
    waiting = [tops for tops, _ in _connected({top: {top, *paths} for top, paths in rules.written().items()})]
    has_moved = True
    while has_moved:  # further rules may follow a value that a moved one computes
        staying = []
        for tops in waiting:
            name = rules.host_of(tops)
            if name is None or HOUSE_RULES.parent / (name,) in found.plans:
                staying.append(tops)
            elif lacked := rules.lacked(tops, name):
                house.outside_views |= {(top, name): lacked for top in tops}
            else:
                rules.note_move(tops, name)
                yield name, tops
        has_moved = len(staying) < len(waiting)
        waiting = staying


def _connected(outputs: Mapping[Path, set[Path]]) -> Iterator[tuple[set[Path], set[Path]]]:
    """Yield each set of rules that are connected through shared outputs, together with all their outputs."""
    writers = defaultdict[Path, list[Path]](list)
    for rule, points in outputs.items():
        for point in points:
            writers[point].append(rule)
    unvisited = dict(outputs)
    for first in outputs:
        rules: set[Path] = set()
        shared: set[Path] = set()
        waiting = [first]
        while waiting:
            rule = waiting.pop()
            for point in unvisited.pop(rule, ()):
                rules.add(rule)
                shared.add(point)
                waiting += writers.pop(point, ())
        if rules:
            yield rules, shared


def _move(house: House, tops: set[Path], name: str) -> None:
    root = HOUSE_RULES.parent / (name,)
    house.agents.setdefault(root, house.agents[HOUSE_RULES])
    house.hosts[name].agents[root] = None
    if HOUSE_RULES in house.entries:
        house.entries[root] = house.entries[HOUSE_RULES]
    for path in [path for path in house.entries if path[:4] in tops]:
        house.entries[root / path[3:]] = house.entries.pop(path)
        house.origins[root / path[3:]] = house.origins.pop(path)
