"""Passes the states of rules from one configuration to the next, and ends the rules that no longer run.

It lasts for as long as the agent is active, even if no rule runs. Before the framework restarts the edited rules,
:meth:`Succession.prepare` works out which entry takes over each state. A rule that leaves can then ask for its
successor, and that one gets the state from here, since the tree may not have it yet.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final, NamedTuple

import anyio
import anyio.to_thread
from anyio.abc import TaskGroup

from kvagents.framework import AWAY, Config, Link, Plan, Problem, values_below
from kvagents.framework.running.edits import is_still, stays_text
from kvagents.rules.arbitration import bids
from kvagents.rules.engine.endings import StoredStates, by_rule, ends_of, left_on, next_paths
from kvagents.rules.engine.meetings import question_of
from kvagents.rules.model import activation
from kvagents.rules.model.renames import Renamed, notes_in, notes_of
from kvagents.rules.model.state import State, state_of
from kvagents.rules.parsing.rule import Rule, author_of
from kvagents.rules.runtime.retirement import holds_of, lift, retire
from kvnode.client import ABSENT, KvError
from kvnode.core.path import Path
from kvnode.model.holds import HOLDS

log = logging.getLogger(__name__)

FORGET_S: Final = 2.0
"""A rule is ended this long after its entry has gone, so that a rename may take two writes."""
RETRY_S: Final = 1.0
PAIRED_AT_ONCE: Final = 100
"""More rules are compared in a worker thread. On a small host, a blocked event loop would count as a hang."""


class RunningRules(NamedTuple):
    """The calls into the engine, while there is one."""

    states: Callable[[], dict[Path, dict[str, Any]]] = dict
    """Returns the stored form of the state of each rule that runs."""
    forget: Callable[[Iterable[State]], set[Path]] = lambda _: set()
    """Takes the last states of rules that are gone, and returns the outputs that other rules take over."""
    on_plan: Callable[[], object] = list


class Succession:
    """The states of one agent's rules. `link` is that of the agent's own entry."""

    def __init__(self, link: Link, tasks: TaskGroup) -> None:
        self.link: Final = link
        self._tasks: Final = tasks
        self.session: Final = int(link.random() * 2**53) + 1
        """A random number that marks the states which this instance has written."""
        self.running = RunningRules()
        self._config = Config(link.path, {})
        self._rules: Mapping[Path, Rule] = {}
        self._basis: object = None
        """The entries and the names of the running rules from which the next two were worked out."""
        self._moves: dict[Path, Path] = {}
        self._notes: dict[Path, str] = {}
        """For each entry that does not run, the words that say what it has left on."""
        self._in_transit: Final[dict[Path, dict[str, Any] | None]] = {}
        """The states that are on their way to the tree. None stands for one that has moved to another name."""
        self._displaced: Final[list[tuple[Path, State]]] = []
        """The states of deleted rules whose names others have taken."""
        self.renames: dict[Path, Renamed] = {}
        """The notes of ``kv rename`` that go with the present plan."""
        self._clearing = anyio.CancelScope()

    async def prepare(self, config: Config, plan: Plan[Rule]) -> Plan[Rule]:
        """Get ready for a new plan, and return it with errors that name what its broken rules leave on."""
        self._clearing.cancel()
        renames = notes_in(self.link.path, await self._read(notes_of(self.link.path)))
        self._moves = {}
        basis = {path: config.value(path) for path in config}, set(plan.bindings)
        if basis != self._basis:
            await self._pair(config, plan.bindings)
            self._basis = basis
        self._config = config
        self._rules = plan.bindings
        self.renames = renames
        self.running.on_plan()
        self._clearing = anyio.CancelScope()
        self._tasks.start_soon(self._clear_later, self._clearing)
        return replace(plan, problems=tuple(map(self._with_notes, plan.problems)))

    async def _pair(self, config: Config, rules: Mapping[Path, Rule]) -> None:
        in_tree = await self._read_states()
        stored = self._with_newer(in_tree)
        if len(rules) > PAIRED_AT_ONCE:
            paths = await anyio.to_thread.run_sync(next_paths, stored, config, rules)
        else:
            paths = next_paths(stored, config, rules)
        idle = {path for path in stored if paths.get(path) not in rules}
        self._notes = {}
        for path, values in left_on(stored, paths, rules).items():
            if path in idle and path in paths:
                self._notes[paths[path]] = await self._note(values)
        # Nothing waits from here until the rules that must leave have been cancelled.
        self._moves = {old: new for old, new in paths.items() if old != new}
        running = self.running.states()
        for path, entry in self._with_newer(in_tree).items():
            if path not in running and (path in self._moves or path in self._moves.values()):
                self.keep(path, entry)

    async def _read_states(self) -> StoredStates:
        return by_rule(self.link.path, await self._read(state_of(self.link.path)))

    async def _read(self, top: Path) -> Mapping[Path, Any]:
        while True:
            try:
                return await values_below(self.link.kv, top)
            except AWAY:
                await anyio.sleep(RETRY_S)
            except KvError as error:
                log.warning("cannot check for renamed rules: %s", error)
                return {}

    def _with_newer(self, in_tree: StoredStates) -> StoredStates:
        entries = {**in_tree, **self._in_transit, **self.running.states()}
        return {path: entry for path, entry in entries.items() if entry is not None}

    async def _note(self, values: Mapping[Path, Any]) -> str:
        staying = [
            stays_text(str(path), value) for path, value in values.items() if await is_still(self.link.kv, path, value)
        ]
        return ", and ".join(staying)

    def _with_notes(self, problem: Problem) -> Problem:
        notes = [note for path, note in self._notes.items() if note and path.is_below(problem.path)]
        if not notes or problem.is_warning:
            return problem
        return replace(problem, message=f"{problem.message}; until that is corrected, {', and '.join(notes)}")

    # -- rules that leave and join ---------------------------------------------------------------------------------

    def successor(self, path: Path) -> Rule | None:
        """Return the rule that takes over from one that is leaving because of the new plan."""
        return None if self._is_displaced(path) else self._rules.get(self._moves.get(path, path))

    def is_disabled(self, path: Path) -> bool:
        """Return True if a rule is leaving because it has been disabled."""
        return self._config.attribute(self._moves.get(path, path), "enabled") is False

    def _is_displaced(self, path: Path) -> bool:
        return path not in self._moves and path in self._moves.values()

    def keep(self, path: Path, entry: Mapping[str, Any]) -> None:
        """Store the state of a rule that does not run, under its next name."""
        state = State.from_value(entry) or State()
        if self._is_displaced(path):
            self._displaced.append((path, state))
            return
        new_path = self._moves.get(path, path)
        if new_path != path:
            bids.on_rename(state, author_of(path))
            activation.on_rename(state, author_of(path))
            if path not in self._moves.values():
                self._store(path, None)
        self._store(new_path, {**entry, **state.value(), "by": self.session})

    def _store(self, path: Path, entry: dict[str, Any] | None) -> None:
        self._in_transit[path] = entry
        self.link.tell(state_of(path), ABSENT if entry is None else entry)

    def stored_state(self, path: Path, in_tree: Any) -> Any:
        """Return the entry with which a rule starts."""
        return self._after_renames(path, self._in_transit.pop(path, in_tree))

    def _after_renames(self, path: Path, entry: Any) -> Any:
        for rename in self.renames.values():
            if path not in self._rules or rename.is_followed_by(self._rules[path]):
                entry = rename.state(entry)
        return entry

    def _finish_renames(self, stored: StoredStates) -> None:
        """Rewrite the states of the rules that do not run, and delete the notes."""
        if not self.renames:
            return
        for path in stored.keys() - self.running.states().keys():
            if (entry := self._after_renames(path, stored[path])) != stored[path]:
                self._store(path, entry)
        for note in self.renames:
            self.link.tell(note, ABSENT)

    # -- rules that are gone ---------------------------------------------------------------------------------------

    async def _clear_later(self, scope: anyio.CancelScope) -> None:
        """End the rules that no longer run, once they have had their time to come back under another name."""
        with scope:
            await anyio.sleep(FORGET_S)
            while True:
                try:
                    return await self._clear()
                except AWAY:
                    await anyio.sleep(RETRY_S)
                except KvError as error:
                    return log.warning("cannot end the rules that no longer run: %s", error)

    async def _clear(self) -> None:
        """Give their outputs to other rules or set them back, and delete all that deleted rules have left."""
        holds = await values_below(self.link.kv, HOLDS)
        stored = self._with_newer(await self._read_states())
        self._finish_renames(stored)
        stored = self._with_newer(stored)
        states = {path: State.from_value(entry) or State() for path, entry in stored.items()}
        idle = [(path, state) for path, state in states.items() if path not in self._rules]
        gone = [(path, state) for path, state in idle if path not in self._config] + self._displaced
        just_left = [state for path, state in idle if path in self._in_transit or ends_of(state)]
        inherited = self.running.forget([*just_left, *(state for _, state in gone)])
        in_use = {state.holder or author_of(path) for path, state in states.items() if path in self._rules}
        for path, state in (*idle, *self._displaced):
            before = state.value()
            own_holds = holds_of({state.holder or author_of(path)} - in_use, holds)
            await retire(self.link.kv, path, state, own_holds, inherited)
            if state is states.get(path) and state.value() != before:
                others = {key: field for key, field in stored[path].items() if key not in before}
                self._store(path, {**others, **state.value(), "by": self.session})
        await self._withdraw(gone, {path: state for path, state in states.items() if path in self._config}, holds)
        for path in states.keys() - set(self._config):
            self._store(path, None)
        self._displaced.clear()
        for path in self._in_transit.keys() - self._rules.keys():
            del self._in_transit[path]

    async def _withdraw(
        self, deleted: list[tuple[Path, State]], remaining: Mapping[Path, State], holds: Mapping[Path, Any]
    ) -> None:
        """Delete the holds and questions of deleted rules, unless another rule has taken them over."""
        questions = {question_of(state) for _, state in deleted} - set(map(question_of, remaining.values()))
        for question in filter(None, questions):
            self.link.tell(question, ABSENT)
        holders = {state.holder or author_of(path) for path, state in deleted}
        holders -= {state.holder or author_of(path) for path, state in remaining.items()}
        outputs = [output for _, state in deleted for output in state.footprint]
        await lift(self.link.kv, holds_of(holders, holds), outputs)
