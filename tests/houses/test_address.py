"""The house's address: which connections a new holder resets, and when a holder announces itself."""

from __future__ import annotations

from collections import Counter, defaultdict
from types import SimpleNamespace

import anyio
import pytest

from kvhouse.testing import House, run_house
from kvhouse.testing.address import Interface
from kvhouse.testing.network import running_place
from kvhouse.testing.observe import look_at

PAGE = (27580, 0x0A000005, 40000)


@pytest.fixture
def lan(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    """The connections of each host, and what it has sent."""
    lan = SimpleNamespace(connections=defaultdict(list), tickled=defaultdict(set), announced=Counter())
    monkeypatch.setattr(Interface, "connections", lambda _: list(lan.connections[running_place()]))
    monkeypatch.setattr(Interface, "tickle", lambda _, connections: lan.tickled[running_place()].update(connections))
    monkeypatch.setattr(Interface, "announce", lambda _: lan.announced.update([running_place()]))
    return lan


async def build(house: House) -> None:
    house.add_router()
    await house.add_address()
    for host in ("attic", "cellar"):
        await house.add_host(host)
    await anyio.sleep(27)
    assert house.network.holders("router") == ["attic"]


def test_a_young_connection_is_reset(lan):
    async def story(house: House) -> None:
        await build(house)
        lan.connections["attic"].append(PAGE)
        await anyio.sleep(1.1)
        house.power_off("attic")
        await anyio.sleep(5)

    run_house(story)
    assert lan.tickled["cellar"] == {PAGE}


@pytest.mark.slow
def test_a_connection_to_a_deposed_holder_is_reset(lan):
    async def story(house: House) -> None:
        await build(house)
        house.network.unplugged.add("attic")
        await anyio.sleep(30)
        house.network.heal()
        lan.connections["attic"].append(PAGE)
        await anyio.sleep(10)
        assert house.network.holders("router") == ["cellar"]

    run_house(story)
    assert lan.tickled["cellar"] == {PAGE}


def test_a_connection_that_is_closed_after_the_address_has_gone_is_reset(lan, monkeypatch: pytest.MonkeyPatch):
    remove = Interface.remove

    def remove_and_close(interface: Interface) -> None:
        remove(interface)
        lan.connections[running_place()].clear()

    async def story(house: House) -> None:
        await build(house)
        lan.connections["attic"].append(PAGE)
        await house.load({"@.lead.chosen": "cellar"})
        await anyio.sleep(5)
        assert house.network.holders("router") == ["cellar"]

    monkeypatch.setattr(Interface, "remove", remove_and_close)
    run_house(story)
    assert lan.tickled["cellar"] == {PAGE}


def test_a_holder_that_returns_does_not_draw_the_devices_back(lan):
    async def story(house: House) -> None:
        await build(house)
        house.network.unplugged.add("attic")
        house.cut("attic", "cellar")
        await anyio.sleep(3.5)
        lan.announced.clear()
        house.network.unplugged.clear()  # the hosts take a moment longer to link
        await anyio.sleep(2)

    run_house(story)
    assert lan.announced.keys() == {"cellar"}


def test_a_standby_that_could_not_take_the_address_says_so(monkeypatch: pytest.MonkeyPatch):
    without_rights = {"cellar"}

    def remove(_) -> None:
        if running_place() in without_rights:
            raise PermissionError

    async def story(house: House) -> None:
        await build(house)
        assert "CAP_NET_ADMIN" in (await look_at(house, "attic")).errors["address.cellar.address"]
        without_rights.clear()
        await anyio.sleep(11)
        assert not (await look_at(house, "attic")).errors

    monkeypatch.setattr(Interface, "remove", remove)
    run_house(story)


@pytest.mark.slow
def test_the_holder_reports_a_machine_that_takes_the_address_later(lan, monkeypatch: pytest.MonkeyPatch):
    async def printer(_) -> str:
        return "02:00:00:00:00:07"

    async def story(house: House) -> None:
        await build(house)
        with monkeypatch.context() as patch:
            patch.setattr(Interface, "other_owner", printer)
            await anyio.sleep(35)
        assert "02:00:00:00:00:07 answers" in (await look_at(house, "cellar")).errors["address.attic.address"]
        assert house.network.holders("router") == ["attic"]
        lan.announced.clear()
        await anyio.sleep(25)
        assert not (await look_at(house, "cellar")).errors
        assert lan.announced.keys() == {"attic"}

    run_house(story)
