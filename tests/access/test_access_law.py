"""The law of access: in a random household, what ``kv may`` answers is what happens at the devices."""

from __future__ import annotations

import random
from itertools import count

import pytest

from tests.access.household import WAIT_S, Household, Thing, running_household
from tests.agents.mqtt.test_cluster_users import Client as MqttClient

pytestmark = pytest.mark.integration

PEOPLE = ("eva", "mia", "tom", "tina")
ROLES = ("", "", "--child --entrances", "--child --no-entrances", "--room Hall --until 2d", "--room Attic --until 2d")
AREAS = ("home.#", "home.hall.#", "home.attic.#", "home.scenes.#", "home.+.lock", "home.hall")


class Story:
    def __init__(self, home: Household, seed: int) -> None:
        self.home = home
        self.rng = random.Random(seed)
        self.numbers = count()

    def kv(self, line: str):
        print("kv", line)  # noqa: T201 - a failure shows the story
        return self.home.kv(line, code=None)

    def thing(self) -> Thing:
        return self.rng.choice(list(self.home.things.values()))

    def grantee(self) -> str:
        return self.rng.choice([*PEOPLE, "family", "family", "music"])

    def move_in(self) -> None:
        self.home.invite("eva")
        for name in PEOPLE[1:-1]:
            self.home.invite(name, self.rng.choice(ROLES))
        self.home.add("tina", "--group music")
        for change in (self.bar, self.bar, self.grant, self.grant, self.grant):
            change()

    def grant(self) -> None:
        pattern = self.rng.choice([self.rng.choice(AREAS), self.thing().path, self.thing().point])
        grantee = self.grantee()
        for mode in self.rng.choice([["write"], ["read", "write"]]):
            self.kv(f"grant {grantee} {mode} '{pattern}'")

    def bar(self) -> None:
        """Make an exception, and do as the warnings say. It must then hold."""
        thing = self.thing()
        grantee = self.rng.choice(["family", "family", self.grantee()])
        mode = "read" if thing.name == "camera" else self.rng.choice(["read", "write", "write"])
        exception = self.rng.choice([thing.path, thing.point, f"{thing.path}.#"])
        for _ in range(20):
            done = self.kv(f"grant {grantee} {mode} 'home.#' --except '{exception}'")
            if "but not" in done.out:
                break
            self.home.follow_advice(done.err)
        for name in PEOPLE:
            groups = (self.home.owner.trust.get().value("user", name) or {}).get("groups", ())
            if grantee in (name, *groups):
                answer = self.home.may(name, mode, thing.path)
                assert answer.startswith("no"), answer
                assert "can still" not in answer

    def revoke(self) -> None:
        self.kv(f"revoke {self.grantee()} {self.rng.choice(['read', 'write'])}")

    def regroup(self) -> None:
        self.kv(f"user add {self.rng.choice(PEOPLE)} {self.rng.choice(['', '--group family'])} --group music")

    def change_role(self) -> None:
        self.kv(f"web invite {self.rng.choice(PEOPLE)} {self.rng.choice(ROLES)}")

    def remove(self) -> None:
        self.kv(f"user remove {self.rng.choice(PEOPLE)}")

    def rename(self) -> None:
        home = self.home
        barred = {
            thing.name: [
                (name, mode)
                for name in PEOPLE
                for mode in ("read", "write")
                if "exception" in home.may(name, mode, thing.path)
            ]
            for thing in home.things.values()
        }
        thing = self.rng.choice([thing for thing in home.things.values() if barred[thing.name]] or [self.thing()])
        old = thing.point
        room = self.rng.choice(["home.hall", "home.attic", "garden"])
        print("rename", old, room)  # noqa: T201 - a failure shows the story
        home.rename(thing, f"{room}.{thing.name}_{next(self.numbers)}")
        for name, mode in barred[thing.name]:
            assert home.may(name, mode, thing.path).startswith("no")
            if mode == "read":
                assert not home.accepts(name, lambda client: client.history(old))

    def check(self, name: str) -> None:
        home = self.home
        if home.owner.trust.get().value("user", name) is None:
            assert not home.by_http(name, home.things["lamp"].path, True)
        else:
            home.tokens[name] = home.kv(f"user token {name} phone").out.strip()
            home.give_key(name)
            home.update_broker()
            for thing in home.things.values():
                self.check_reading(name, thing)
                if thing.name != "camera":
                    self.check_switching(name, thing)
                    self.check_scene(name, thing)
            self.check_group(name)
        self.check_answer(name)

    def check_reading(self, name: str, thing: Thing) -> None:
        home = self.home
        answer = home.may(name, "read", thing.path)
        seen = {
            "get": home.accepts(name, lambda client: client.get(thing.point)),
            "history": home.accepts(name, lambda client: client.history(thing.point)),
            "page": home.ask(name, "GET", f"entries/{thing.point}").is_success,
            "plot": home.ask(name, "GET", f"series/{thing.point}").is_success,
        }
        assert set(seen.values()) == {answer.startswith("yes")}, (name, thing, answer, seen)
        if answer.startswith("yes") and "guest's rooms" not in answer:
            with home.mqtt(name) as client:
                client.paho.subscribe(f"kv/{thing.point.replace('.', '/')}")
                client.heard.get(timeout=WAIT_S)
        if "exception" in answer:
            command = home.owner.point(thing.point).point.command
            for path in (f"@.sources.{thing.point}", f"@.commands.mqtt.house.{command or thing.point}"):
                assert not home.accepts(name, lambda client, path=path: client.history(path)), (name, path)
            assert not home.ask(name, "GET", f"logbook?path={thing.path}").json().get("rows")
            with home.mqtt(name) as client:
                assert not retained(client, f"kv/{thing.point.replace('.', '/')}")

    def clients(self, answer: str) -> list:
        home = self.home
        if "but only at" in answer:
            return []
        return [home.by_python, home.by_kv, home.by_http, *([] if "guest's rooms" in answer else [home.by_mqtt])]

    def check_switching(self, name: str, thing: Thing) -> None:
        answer = self.home.may(name, "write", thing.path)
        for client in [self.home.by_write, *self.clients(answer)]:
            print(name, client.__name__, thing.path, answer)  # noqa: T201 - a failure shows the story
            moves = thing.moves + answer.startswith("yes")
            assert client(name, thing.path, not thing.rest) or answer.startswith("no")
            self.home.settle(thing, moves)

    def check_scene(self, name: str, thing: Thing) -> None:
        home = self.home
        scene = f"home.scenes.{thing.name}"
        answer = home.may(name, "write", scene)
        of_thing = home.may(name, "write", thing.path)
        print(name, scene, answer, of_thing)  # noqa: T201 - a failure shows the story
        moves = thing.moves + answer.startswith("yes")
        assert self.rng.choice(self.clients(answer))(name, scene, True) == answer.startswith("yes")
        home.settle(thing, moves)
        if answer.startswith("yes") and of_thing.startswith("no"):
            assert f"through {scene}" in of_thing
            assert "exception" not in of_thing
            assert thing.name != "lock"

    def check_group(self, name: str) -> None:
        """A person who cannot see all members switches at most the others."""
        home = self.home
        members = [home.things["lamp"], home.things["heater"]]
        answer = home.may(name, "write", "home.both")
        allowed = [home.may(name, "write", thing.path).startswith("yes") for thing in members]
        print(name, "home.both", answer)  # noqa: T201 - a failure shows the story
        assert answer.startswith("no") or all(allowed)
        for client in self.clients(answer):
            before = [thing.moves for thing in members]
            client(name, "home.both", True)
            for thing, moves, is_allowed in zip(members, before, allowed, strict=True):
                is_sent = getattr(home.owner.point(thing.point).command, "value", False)
                assert is_allowed or not is_sent
                home.settle(thing, moves + (is_sent or answer.startswith("yes")))

    def check_answer(self, name: str) -> None:
        home = self.home
        lock = home.things["lock"]
        may_open = home.may(name, "write", lock.path).startswith("yes")
        if home.owner.trust.rights(name).is_child:
            may_open &= home.may(name, "write", "home.notify").startswith("yes")
        moves = lock.moves + may_open
        message = home.ring()
        assert (home.press(message, "Open", name) == "Open") == may_open, name
        if not may_open:
            assert home.press(message, "Ignore", "owner") == "Ignore"
        home.settle(lock, moves)


def retained(client: MqttClient, topic: str) -> bool:
    """Return True if a subscription brings a message before the answer to a second one."""
    for wanted in (topic, "nothing"):
        client.paho.subscribe(wanted)
        client.answers.get(timeout=WAIT_S)
    return not client.heard.empty()


@pytest.mark.timeout(600)
@pytest.mark.parametrize("seed", [1, *(pytest.param(seed, marks=pytest.mark.proof) for seed in range(2, 13))])
def test_what_kv_may_answers_is_what_happens(seed: int) -> None:
    with running_household() as home:
        story = Story(home, seed)
        story.move_in()
        changes = [story.grant, story.bar, story.revoke, story.regroup, story.change_role, story.remove]
        for name in PEOPLE:
            story.check(name)
        for change in (story.rename, *story.rng.sample(changes, 4)):
            change()
        for name in PEOPLE:
            story.check(name)
