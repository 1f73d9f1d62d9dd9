"""Random houses with a float that bounces hundreds of times, and a leak behind it. Pure: a seed determines the text.

Each contact is normally open or normally closed. The float's rule keeps a pump on, or off. The leak's rule shuts a
valve, or starts a second pump. Computing takes no virtual time, so these hosts have a latency, which makes queues form.
"""

from __future__ import annotations

import random
from collections.abc import Iterator

from .scenario import CHECK_DEFAULTS


def generate(seed: int) -> str:
    """Return a house in which a leak begins during the chatter, or just after it."""
    return "\n".join(_lines(random.Random(f"chatter {seed}"))) + "\n"


def _lines(rng: random.Random) -> Iterator[str]:
    hosts = rng.choice((["attic"], ["attic", "cellar"]))
    wet, dry = rng.sample(("true", "false"), 2)
    pumping, resting = rng.sample(("true", "false"), 2)
    safe, usual = rng.sample(("true", "false"), 2)
    float_term = rng.choice(("home.float", "not home.float"))
    leak_term = "home.leak" if wet == "true" else "not home.leak"
    yield f"hosts {' '.join(hosts)}"
    yield f"device bus {rng.choice(('mqtt', 'mqtt', 'knx', 'gpio'))} on attic"
    yield f"device box {rng.choice(('mqtt', 'gpio'))} on {rng.choice(hosts)}"
    yield "contact home.float on bus"
    yield f"contact home.leak on {rng.choice(('bus', 'bus', 'box'))}"
    yield f"relay home.pump on {rng.choice(('bus', 'box'))}"
    yield f"relay home.main on {rng.choice(('bus', 'box'))}"
    yield "run 6 s"
    yield f"turn home.leak {dry}"
    yield "run 2 s"
    yield f"rule home.pump becomes {pumping} while {float_term}, else {resting}"
    yield f"rule home.main becomes {safe} while {leak_term}{rng.choice(('', ', safety'))}"
    yield f"agent rules house on {hosts[-1]}"
    yield "run 16 s"
    yield f"set home.main {usual}"
    yield f"latency {rng.choice((5, 10))} ms"
    yield "run 9 s"
    yield from _chatter(rng)
    yield f"turn home.leak {wet}"
    if rng.random() < 0.5:
        yield "run 0.3 s"
        yield f"turn home.leak {dry}"
    yield "run 50 s"
    yield CHECK_DEFAULTS


def _chatter(rng: random.Random) -> Iterator[str]:
    count = rng.choice((200, 400, 600)) + rng.randint(0, 1)
    interval_ms = rng.choice((1, 2, 5, 30))
    bounce = f"bounce home.float {count} times every {interval_ms} ms"
    if rng.random() < 0.5:
        yield bounce
    else:
        yield f"meanwhile {bounce}"
        yield f"run {count * interval_ms * 3 // 4} ms"
