"""The laws of a change of owner. Pure; it shares no code with nodes or agents.

The laws of causes apply too: a hand-over is a cause for what is wanted at that moment, and for nothing older.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from .cause_laws import OUTPUTS
from .demands import Demands
from .journal import Journal
from .laws import POLL_S, REACTION_S, _channels, _clear_edges


def trials_switch_nothing(journal: Journal) -> Iterator[str]:
    """An output that is held back gets no write, not even one that changes nothing."""
    for output in _on_trial(journal):
        for write in output.channel.writes:
            if any(output.deadline(trial.begin) < write.time < trial.end for trial in output.trials):
                yield f"{output.channel.path} was set to {write.value} at {write.time:.1f} s, in a trial"


def nothing_is_abandoned(journal: Journal) -> Iterator[str]:
    """An output that kvnode has switched on, and would have switched off, is off once a trial has taken it."""
    for output in _on_trial(journal):
        channel = output.channel
        is_timed = any(wired.rule.form == "runs" for wired in output.rules) and not output.commands
        if not is_timed and channel.attributes.get("fail_safe") is not False:
            continue
        for trial in output.trials:
            time = trial.begin + REACTION_S
            last = max((move for move in channel.moves if move.time <= time), key=lambda move: move.time)
            is_clear = all(route.is_clear(trial.begin) for route in output.routes)
            is_left_on = last.cause == "agent" and last.value
            if is_left_on and is_clear and time < trial.end:
                yield f"{channel.path} is left on at {trial.begin:.1f} s, without an owner"


def deadlines_survive(journal: Journal) -> Iterator[str]:
    """A run that has begun in a trial, and is handed over, ends on time."""
    for output in _on_trial(journal):
        for wired in (wired for wired in output.rules if wired.rule.form == "runs" and not output.commands):
            presses = [edge.time for edge in _clear_edges(wired.sensor) if edge.value]
            for trial in output.trials:
                press = max((time for time in presses if trial.begin + REACTION_S < time < trial.end), default=None)
                if press is None or press + wired.rule.seconds < trial.end + REACTION_S:
                    continue
                end = press + wired.rule.seconds + POLL_S + REACTION_S
                is_pressed_again = any(edge.value and press < edge.time <= end for edge in wired.edges())
                is_taken_back = any(trial.end < other.begin <= end for other in output.trials)
                is_disturbed = is_pressed_again or is_taken_back or wired.route.between(press, end)
                if output.channel.at(end) and not is_disturbed:
                    yield f"{output.channel.path} is still on at {end:.1f} s, after the press at {press:.1f} s"


LAWS: Final = (trials_switch_nothing, nothing_is_abandoned, deadlines_survive)


def _on_trial(journal: Journal) -> list[Demands]:
    return [Demands(journal, channel) for channel in _channels(journal, *OUTPUTS) if channel.path in journal.trials]
