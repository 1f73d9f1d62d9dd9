"""The CPU time to check a value against its type: ``python -m bench.value_types``."""

from __future__ import annotations

import time
import timeit
from typing import Any, Final

from kvnode.data.checking.budget import Budget
from kvnode.model.value_types import VALUE_STEPS, ValueType

CHECKS: Final = 5_000
RUNS: Final = 3
LAMP: Final = {"type": "object", "properties": {"on": {"type": "boolean"}, "level": {"type": "number"}}}


def check_us(definition: dict[str, Any], value: object) -> float:
    """Return the microseconds for one check, in the best run."""
    value_type = ValueType({"pattern": "home.#", **definition})

    def check() -> None:
        assert value_type.problem(value, Budget(VALUE_STEPS)) is None

    return 1e6 * min(timeit.repeat(check, timer=time.process_time, repeat=RUNS, number=CHECKS)) / CHECKS


def main() -> None:
    """Print a line for each type."""
    range_us = check_us({"min": 5, "max": 30}, 21)
    schema_us = check_us({"schema": LAMP}, {"on": True, "level": 40})
    print(f"a range: {range_us:.1f} us")
    print(f"a schema with two fields: {schema_us:.1f} us")


if __name__ == "__main__":
    main()
