"""Writes that bear a date."""

import json
import time
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from kvagents.web.late_writes import MAX_AGE_S, SENT
from kvnode.data.lateness import delay_of

pytestmark = pytest.mark.integration


def dated(age_s):
    return {SENT: (datetime.now(UTC) - timedelta(seconds=age_s)).isoformat()}


@pytest.mark.parametrize("age_s", [45, -45])
@pytest.mark.parametrize("request_line", ["PUT entries/door", "DELETE entries/door", "POST commands/door"])
def test_only_a_prompt_write_is_carried_out(web, request_line, age_s):
    web.write({"door": "locked"})
    refusal = web.ask(*request_line.split(), "open", dated(age_s))
    assert (refusal.status, refusal.data["code"], web.read("door")) == (409, "too_late", "locked")
    assert web.ask(*request_line.split(), "open", {SENT: refusal.data["time"]}).status == 200
    assert web.read("door") != "locked"


def test_a_command_carries_the_delay_of_its_tap(web):
    assert web.ask("POST", "commands/door", "open", dated(6)).status == 200
    assert delay_of(web.ask("GET", "entries/door").data["author"]) >= 6


@pytest.mark.parametrize("text", ["soon", "2027-01-02T12:00:00", ""])
def test_a_date_that_cannot_be_read_is_refused(web, text):
    assert web.ask("PUT", "entries/door", 1, {SENT: text}).status == 400


@pytest.mark.slow
def test_a_body_that_comes_long_after_its_headers_is_late(web):
    with closing(web.connection()) as connection:
        headers = {"Content-Type": "application/json", "Content-Length": "4"} | dated(MAX_AGE_S - 1)
        connection.request("PUT", "/api/v1/entries/gate", headers=headers)
        time.sleep(1.1)  # the delay of the body
        connection.send(b"true")
        assert json.load(connection.getresponse())["code"] == "too_late"
    assert web.read("gate") is None
