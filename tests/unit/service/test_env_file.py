"""Edits of a ``.env`` change one value, and nothing else."""

from __future__ import annotations

import pytest

from kvnode.service import env_file
from kvnode.service.errors import ServiceError

KEY = "COMPOSE_PROFILES"
FORMS = [
    (f"{KEY}=\n", f"{KEY}=knx\n"),
    (f"# Eva's\r\n{KEY}=web\r\nA=1\r\n", f"# Eva's\r\n{KEY}=web,knx\r\nA=1\r\n"),
    (f'export {KEY} = "web, ems"  # mine\n', f'export {KEY} = "web, ems,knx"  # mine\n'),
    (f"\ufeff{KEY}='web'", f"\ufeff{KEY}='web,knx'"),
    (f'{KEY}="" # none yet\n', f'{KEY}="knx" # none yet\n'),
    (f"{KEY}=${{MINE}}\n", f"{KEY}=${{MINE}},knx\n"),
    (f"{KEY}=old\n#{KEY}=off\n{KEY}=knx-garden\n", f"{KEY}=old\n#{KEY}=off\n{KEY}=knx-garden,knx\n"),
]


@pytest.mark.parametrize(("before", "after"), FORMS)
def test_a_profile_is_added_and_removed_again(before, after):
    assert env_file.with_item(before, KEY, "knx") == after
    assert env_file.without_profile(after, "knx") == before


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("A=1\r\nB=2", f"A=1\r\nB=2\r\n{KEY}=knx\r\n"),
        (f"{KEY}= # none yet\n", f"{KEY}= knx # none yet\n"),
        (f"{KEY}=web,\n", f"{KEY}=web,knx\n"),
    ],
)
def test_a_profile_is_added_to_an_untidy_file(before, after):
    assert env_file.with_item(before, KEY, "knx") == after


def test_a_comment_does_not_become_the_value():
    assert env_file.without_profile(f"{KEY}=knx # mine\n", "knx") == f'{KEY}="" # mine\n'


@pytest.mark.parametrize("text", ["", "KV_DIR=/old # disk\n", "KV_DIR='/old'\n"])
def test_a_value_is_read_back_as_it_was_set(text):
    edited = env_file.with_setting(text, "KV_DIR", "/mnt/my disk #2")
    assert env_file.settings_of(edited, {"KV_DIR": "/elsewhere"}) == {"KV_DIR": "/mnt/my disk #2"}


def test_a_value_that_compose_would_change_is_refused():
    with pytest.raises(ServiceError, match="KV_DIR"):
        env_file.with_setting("", "KV_DIR", "/mnt/$disk")
