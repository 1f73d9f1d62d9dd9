"""The files of an identity through crashes, and what a greeting costs."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from kvnode.cli.trust.admin import owner_of
from kvnode.security import identity, keys
from kvnode.security.identity import Identity
from kvnode.security.keys import PrivateKey
from kvnode.security.logins import find_password, logins_of
from kvnode.security.rights import rights_of
from tests.unit.security.test_trustset import cluster


@pytest.mark.parametrize("had_one", [False, True])
@pytest.mark.parametrize("files_written", range(3))
def test_a_crash_while_joining_leaves_the_old_identity_or_the_new(tmp_path, monkeypatch, had_one, files_written):
    old = Identity.create(tmp_path, PrivateKey.generate(), cluster()).key.id if had_one else None
    write, left, new = identity.write_private, list(range(files_written)), PrivateKey.generate()

    def write_until_the_power_fails(path, data):
        left.pop()
        write(path, data)

    with monkeypatch.context() as patch:
        patch.setattr(identity, "write_private", write_until_the_power_fails)
        with pytest.raises(IndexError):
            Identity.create(tmp_path, new, cluster())
    for _ in range(2):
        found = Identity.load(tmp_path)
        assert (found and found.key.id) == (new.id if files_written else old)


def test_known_statements_cost_no_signature_check(tmp_path):
    own = Identity.create(tmp_path, PrivateKey.generate(), cluster())
    before = keys._loaded.cache_info()
    assert not own.take(list(own.trust)).new
    assert keys._loaded.cache_info() == before


@pytest.mark.slow
def test_a_trust_file_of_the_first_format_keeps_its_meaning(tmp_path):
    shutil.copy(Path(__file__).parents[2] / "fixtures/trust-1", tmp_path / "trust")
    PrivateKey.from_number(21).write(tmp_path / "key.pem")
    own = Identity.load(tmp_path)
    assert own.trust.cluster == owner_of(bytes(16)).id, "recovery codes on paper stay valid"
    assert own.trust.whose(own.key.public) == ("node", "attic")
    assert list(own.trust.withdrawn("node")) == ["shed"]
    assert find_password(logins_of(own.trust, "eva"), "four words and more")
    assert [rights_of(own.trust, "eva").reads(("home", name)) for name in ("lamp", "safe")] == [True, False]
