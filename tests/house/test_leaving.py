"""The settings and the warnings of a house that a host leaves."""

from __future__ import annotations

from pathlib import Path

import msgspec

from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.files.model import House
from kvhouse.host.hosts import Settings
from kvhouse.host.leaving import departure_warnings
from kvhouse.planning.roster import hosts_record

BOTH = "attic: {broker: {users: passwd}}, cellar: {}"


def house_of(hosts: str) -> House:
    return compile_house(merge({"house.yaml": f"hosts: {{{hosts}}}"}))


def listener_after(*versions: str) -> str:
    saved = None
    for house in map(house_of, versions):
        host = house.hosts["cellar"]
        settings = Settings.of(house, host, Path("house")).after(saved).still_listening(saved, host)
        saved = msgspec.json.decode(msgspec.json.encode(settings), type=Settings)
    return saved.in_force().listener("node").host


def test_the_last_host_stays_within_reach_unless_its_file_says_otherwise() -> None:
    assert listener_after(BOTH, "cellar: {}", "cellar: {}") == "::"
    assert listener_after(BOTH, "cellar: {}", 'cellar: {node: {listen: "127.0.0.1:27590"}}') == "127.0.0.1"
    assert listener_after('cellar: {node: {listen: "[::]:27590"}}', "cellar: {}") == "127.0.0.1"


def test_the_stored_settings_of_a_last_host_are_read() -> None:
    saved = Settings.read(Path(__file__).parents[1] / "fixtures/hosts-3/cellar.host.json")
    assert not saved.is_one_of_several
    assert saved.in_force().listener("node").host == "::"


def test_a_plan_names_the_next_step_and_the_options_that_leave_with_a_host() -> None:
    record = hosts_record(house_of(BOTH))
    assert not list(departure_warnings(house_of(BOTH), record))
    step, loss = departure_warnings(house_of("cellar: {}"), record)
    assert step.endswith("kv cluster remove attic")
    assert "on cellar loses the options that it has inherited (users)" in loss
    assert list(departure_warnings(house_of("cellar: {broker: {users: copy}}"), record)) == [step]
