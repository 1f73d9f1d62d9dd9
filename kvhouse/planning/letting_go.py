"""Gives agents the time to let go of what an edit has taken from them, before they lose the rights for that.

A driver sends a removed device its last value, and the rules end a deleted rule. If an agent is removed with all its
rules, it may be stopped before it gets to that. So its rules are ended from here.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any, Final

import anyio

from kvagents.framework.planning.config import CONFIGURED, checksum_of
from kvagents.framework.running.edits import STATES
from kvagents.framework.running.rights import Rules, joined, orphaned, user_of
from kvhouse.planning.checks import RULES
from kvhouse.planning.tree import rows_below
from kvnode.cli.connecting.session import CommandSession
from kvnode.client import Change, Del
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.model.holds import HOLDS
from kvnode.model.sources import state_of as agent_state

RELEASE_S: Final = 10.0
POLL_S: Final = 0.25
_STATUS: Final = Path(("@", "status", "agent"))


async def let_go(link: CommandSession, held: Mapping[str, Rules], wanted: Mapping[str, Rules]) -> Mapping[str, Rules]:
    """Let the agents finish with the `held` rights, and return the rights to sign.

    The holds of disabled and broken rules remain, and keep the rights that they need.
    """
    during = joined(held, wanted)
    await _until_configured(link, {user for user in held if during[user] != wanted.get(user)})
    if any(user.startswith("rules-") for user in held.keys() - wanted.keys()):
        await _end_deleted_rules(link, lambda rule: user_of(rule) not in wanted)
    left = await unreleased(link, lambda holds: orphaned(holds, held, wanted))
    if not left:
        return wanted
    await _end_deleted_rules(link, lambda rule: True)
    present = holders(await rows_below(link, RULES), await _values_below(link, STATES))
    with link.limit():
        await link.client.batch([Del(path) for path in left if path[-1] not in present])
    owned = [path for path in left if path[-1] in present]
    holding = {user: rules for user, rules in held.items() if orphaned(owned, {user: rules}, wanted)}
    return joined(holding, wanted)


async def _values_below(link: CommandSession, top: Path) -> dict[Path, Any]:
    return {path: row.value for path, row in (await rows_below(link, top)).items()}


async def _until_configured(link: CommandSession, users: Collection[str]) -> None:
    """Wait until those of these agents that run have put their entries into effect."""
    with anyio.move_on_after(RELEASE_S):
        for path in await rows_below(link, _STATUS) if users else ():
            root = Path(path[len(_STATUS) - 1 :])
            if len(root) == len(RULES) + 1 and user_of(root) in users:
                await _until_it_has_its_entries(link, root, path)


async def _until_it_has_its_entries(link: CommandSession, root: Path, status: Path) -> None:
    async with link.client.watch(status) as items:
        async for item in items:
            if not isinstance(item, Change) or item.path != status:
                continue
            if agent_state(item.value, SYSTEM.now()) != "running" or CONFIGURED not in item.value:
                return
            written = {path: row.time for path, row in (await rows_below(link, root)).items()}
            if item.value[CONFIGURED] == checksum_of(written):
                return


async def _end_deleted_rules(link: CommandSession, is_selected: Callable[[Path], bool]) -> None:
    """Do for the selected rules without an entry what their agent has not done."""
    from kvagents.rules.engine.endings import Outlook, states_in  # needs the extra of the rules
    from kvagents.rules.model.state import state_of
    from kvagents.rules.parsing.rule import author_of
    from kvagents.rules.runtime.retirement import holds_of, lift, retire

    entries = await rows_below(link, RULES)
    stored = await _values_below(link, STATES)
    holds = await _values_below(link, HOLDS)
    present = holders(entries, stored)
    names = {path[len(RULES) + 1 :] for path in entries}
    by_rule = {RULES / place[len(STATES) :]: entry for place, entry in stored.items() if isinstance(entry, dict)}
    deleted = states_in({rule: entry for rule, entry in by_rule.items() if rule not in entries and is_selected(rule)})
    partings = Outlook(deleted, {}, {}, SYSTEM.now()).partings()
    for rule, state in deleted.items():
        own_holds = holds_of({state.holder or author_of(rule)} - present, holds)
        has_moved = rule[len(RULES) + 1 :] in names
        with link.limit(2 * RELEASE_S):
            if not has_moved:
                await retire(link.client, rule, partings.get(rule, ()), own_holds)
                await lift(link.client, own_holds, state.footprint, RELEASE_S)
            await link.client.batch([Del(state_of(rule))])


async def unreleased(link: CommandSession, select: Callable[[Iterable[Path]], Collection[Path]]) -> Collection[Path]:
    """Give agents time to release the selected holds, and return those that remain."""
    deadline = anyio.current_time() + RELEASE_S
    while True:
        left = select(await rows_below(link, HOLDS))
        if not left or anyio.current_time() > deadline:
            return left
        await anyio.sleep(POLL_S)


def holders(rules: Iterable[Path], states: Mapping[Path, Any]) -> set[str]:
    """Return the names under which the rules at these paths hold. A renamed one keeps its former name. Pure."""
    from kvagents.rules.model.state import State, state_of  # needs the extra of the rules
    from kvagents.rules.parsing.rule import author_of

    names = set()
    for path in rules:
        state = State.from_value(states.get(state_of(path))) or State()
        names.add(state.holder or author_of(path))
    return names
