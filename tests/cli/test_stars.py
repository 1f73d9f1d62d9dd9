"""Each place that takes a pattern explains the ``*`` of shells, and exceptions that hide nothing are reported."""

from __future__ import annotations

import pytest

from kvnode.cli.commands import grant
from kvnode.client import Pattern, sync
from kvnode.data.text.wildcards import star_advice
from kvnode.node.config.load import load
from tests.integration.test_trust_admin import attic, kv, kv_here

__all__ = ["attic", "kv", "kv_here"]
ADVICE = "is not a wildcard"


@pytest.mark.parametrize(("typed", "meant"), [("home.*", "home.#"), ("home.*.temp", "home.+.temp"), ("**.a", "#.a")])
def test_the_advice_corrects_the_pattern(typed, meant):
    assert star_advice(typed).endswith(f"did you mean {meant}?")


def test_a_literal_star_can_be_written():
    assert Pattern("a.:u002a").matches(("a", "*"))
    assert not star_advice("a.:u002a")


def test_a_view_draws_a_warning():
    (warning,) = load(None, env={}, flags={"name": "shed", "data": "shed", "view": ["home.*"]}).warnings
    assert ADVICE in warning


@pytest.mark.integration
def test_commands_and_the_library_warn(kv, attic, caplog):
    for line in (
        "list --pattern a.*",
        "tree --pattern a.*",
        "watch --snapshot --pattern a.*",
        "type set t a.* --min 1",
    ):
        assert kv(line).count(ADVICE) == 1
    assert ADVICE in kv('set @.volatile.fast {"pattern":"a.*"}')
    findings = kv("doctor --format json", expect=1)
    assert "@.types.t: * in" in findings
    assert "@.volatile.fast: * in" in findings
    with sync.connect(attic.address) as client:
        assert not list(client.tree(pattern="library.*"))
    assert ADVICE in caplog.text


@pytest.mark.integration
def test_a_grant_refuses_it_and_the_doctor_names_a_stored_one(kv, attic, monkeypatch):
    kv("user add eva")
    line = "grant eva read home.# --except home.camera.*"
    assert "did you mean home.camera.#?" in kv(line, expect=2)
    kv("may eva read home.camera.door", expect=1)
    monkeypatch.setattr(grant, "star_advice", lambda _: "")  # as up to release 0.8
    kv(line)
    assert "kv revoke eva read 'home.#'" in kv("doctor --format json", expect=1)

    corrected = "grant eva read home.# --except home.camera.#"
    assert "may still read home.camera.#" in kv(corrected)
    kv("revoke eva read home.#")
    kv("set home.camera.door 1")
    assert "warning" not in kv(corrected)
    kv("may eva read home.camera.door", expect=1)
    assert "did you mean home.camera?" in kv("grant eva write home.# --except home.cameras.#")
    kv("revoke eva write")
    kv("grant eva write home.# --except home.camera")
    kv("may eva write home.camera.door", expect=1)
    assert "has no effect" in kv("grant eva write home.# --except camera.#")
