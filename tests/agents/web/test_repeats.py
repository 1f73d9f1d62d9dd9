"""The server's share of the page's changes: typed texts, and requests that are repeated."""

import pytest

pytestmark = pytest.mark.integration


def test_a_request_with_the_same_key_gets_the_first_answer(web):
    def edit(key):
        return web.ask("POST", "edits", {"writes": [{"path": "home.once", "value": 1}]}, {"Idempotency-Key": key}).data

    first = edit("a")
    web.write({"home.once": 2})
    assert (edit("a"), web.read("home.once")) == (first, 2)
    assert (edit("b") == first, web.read("home.once")) == (False, 1)


def test_creating_the_same_again_changes_nothing_and_anything_else_is_refused(web):
    def create(value):
        return web.ask("POST", "edits", {"writes": [{"path": "home.new", "value": value, "expect": []}]})

    assert len(create({"a": 1, "b": 2}).data["undo"]) == 1
    assert create({"b": 2, "a": 1}).data["undo"] == []
    assert create({"a": True, "b": 2}).status == 412


def test_a_text_means_what_its_path_takes(web):
    web.write({"@.about.home.warm": {"kind": "setpoint"}, "@.about.home.flag": {"kind": "switch"}, "home.name": "x"})

    def meaning(text, path, **more):
        return web.ask("POST", "typed", {"text": text, "path": path, **more}).data

    assert meaning("70", "home.warm", shown="°F") == {"value": 21}
    assert meaning("an", "home.flag", locale="de") == {"value": True}
    assert meaning("1234", "home.name") == {"value": "1234"}
    assert [choice["number"] for choice in meaning("1.500", "home.free", locale="de")["choices"]] == [1500, 1.5]
    assert meaning("warm", "home.warm")["code"] == "bad_value"


def test_the_restart_of_an_agent_that_does_not_run_is_refused(web):
    assert web.ask("POST", "restart/rules/nobody", {}).data["detail"] == "the agent rules/nobody does not answer"
