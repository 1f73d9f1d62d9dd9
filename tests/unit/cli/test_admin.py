"""Labels of admin keys."""

import os

import pytest

from kvnode.cli.trust.admin import own_label


def test_a_user_without_an_account_is_labelled_by_id(monkeypatch: pytest.MonkeyPatch):
    for name in ("LOGNAME", "USER", "LNAME", "USERNAME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr("pwd.getpwuid", {}.__getitem__)
    assert own_label().startswith(f"{os.getuid()}@")
