"""A fixture that checks the invariants of rules and devices after each step. Import it in a folder's conftest."""

from collections.abc import Iterator

import pytest

from kvhouse.testing.invariants import checking_invariants


@pytest.fixture(autouse=True)
def invariants() -> Iterator[None]:
    with checking_invariants():
        yield
