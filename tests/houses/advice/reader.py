"""The owner of a real house, who reads its advice and types the commands in it."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator

import pytest

from tests.houses.advice.printed import unheard
from tests.support.houses import RealHouse
from tests.support.nodes import wait_for


class Reader:
    """Remembers the advice that a test has read."""

    def __init__(self, house: RealHouse) -> None:
        self.heard: list[str] = []
        self._house = house

    def reads(self, pattern: str, *command: object) -> re.Match[str]:
        """Wait until a command prints this."""
        printed: list[str] = []

        def is_printed() -> bool:
            printed[:] = [self._house.kv(*command, code=None)]
            return re.search(pattern, printed[0]) is not None

        try:
            wait_for(is_printed, pattern)
        except AssertionError as error:
            raise AssertionError(f"{error}; it says {printed}") from None
        self.heard += printed
        return re.search(pattern, printed[0])

    def misses(self, pattern: str, *command: object) -> None:
        """Wait until a command no longer prints this."""
        wait_for(lambda: not re.search(pattern, self._house.kv(*command, code=None)), f"the end of {pattern}")

    def types(self, command: str, *more: object) -> str:
        return self._house.kv(*shlex.split(command)[1:], *more)


@pytest.fixture
def owner(real_house: RealHouse, request: pytest.FixtureRequest) -> Iterator[Reader]:
    reader = Reader(real_house)
    failed = request.session.testsfailed
    yield reader
    if request.session.testsfailed == failed:
        assert not unheard(request.node.name.removeprefix("test_").replace("_", " "), reader.heard)
