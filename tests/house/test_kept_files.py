"""The applied files are in the tree: any host restores them, and none undoes what it has missed."""

from __future__ import annotations

import json
import shutil
import subprocess
import tarfile
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvhouse.editing.catching_up import plan_catch_up
from kvhouse.files.folder_note import FolderNote
from kvhouse.files.git_log import has_held_last, is_committed_since
from kvhouse.files.revisions import (
    MAX_REVISIONS,
    AppliedFiles,
    Revision,
    changes_between,
    hashes_of,
    meaning_of,
    revised,
    revisions_after,
)
from kvnode.client import sync
from kvnode.codec.values import pack
from kvnode.security.rights import Rights, rules_in
from tests.support.houses import RealHouse, real_house
from tests.support.nodes import wait_for
from tests.support.releases import environment_of, unpacked

__all__ = ["real_house"]

FIXTURE = Path(__file__).parents[1] / "fixtures/applied-files-1"
VALUES = "zone: UTC\nvalues:\n  home.away: {kind: switch}  # the key is under the heron\n"
MORNING = 'rules:\n  morning: {at: "07:00", do: {home.away: true}}\n'
NIGHT = '  night: {at: "23:00", do: {home.away: false}}\n'
NOON = '  noon: {at: "12:00", do: {home.away: true}}\n'


def applied(*states: dict[str, str], after: AppliedFiles | None = None, host: str = "attic") -> AppliedFiles:
    """Apply each state in turn. Each file stands for one subject."""
    for number, texts in enumerate(states):
        changed = changes_between([after.plain_texts()] if after else [], texts)
        time = datetime(2027, 1, 1, tzinfo=UTC)
        revision = Revision(f"{host}{number}", host, "/house", time, hashes_of(texts), changed)
        after = revised([after] if after else [], revision, texts, {})
    return after


folders = st.dictionaries(st.sampled_from(["a.yaml", "b.yaml", "c.yaml"]), st.sampled_from("123"), min_size=1)


@settings(derandomize=True, max_examples=150)
@given(st.lists(folders, min_size=1, max_size=5), folders, st.data())
def test_catching_up_loses_neither_an_edit_nor_an_applied_change(states, own, data):
    files = applied(*states)
    at = data.draw(st.integers(0, len(states) - 1))
    base = states[at]
    plan = plan_catch_up(hashes_of(own), files.revisions[at], files.revisions)
    later = revisions_after(files.revisions[at], [files])
    changes = {name: text for revision in later for name, text in revision.changed.items()}
    assert {name: text for name, text in (base | changes).items() if text is not None} == states[-1]
    for name in ("a.yaml", "b.yaml", "c.yaml"):
        is_replaced = name in plan.write + plan.remove
        if base.get(name) == states[-1].get(name) or own.get(name) == states[-1].get(name):
            assert not is_replaced
            assert name not in plan.contested
        elif own.get(name) in [None, *(state.get(name) for state in states[at:])]:
            assert is_replaced
        else:
            assert not is_replaced
            assert name in plan.contested


def test_each_side_of_a_cut_has_missed_the_other():
    common = applied({"a.yaml": "1"}, host="first")
    sides = [applied({"a.yaml": "1", f"{host}.yaml": "2"}, after=common, host=host) for host in ("attic", "cellar")]
    assert [revision.host for revision in revisions_after(sides[0].latest, sides)] == ["cellar"]
    assert [revision.host for revision in revisions_after(sides[1].latest, sides)] == ["attic"]


def test_the_entry_stays_small():
    files = applied(*({"a.yaml": str(number)} for number in range(2 * MAX_REVISIONS)))
    assert len(files.revisions) == MAX_REVISIONS
    assert sum(len(revision.changed) for revision in files.revisions) == 1
    large = {"a.yaml": "  home.küche.lamp: {kind: light}\n" * 100_000}
    value = applied(large).value()
    assert len(pack(value)) < 100_000
    assert AppliedFiles.from_value(value).plain_texts() == large


@pytest.mark.parametrize("name", ["../house.yaml", "/house.yaml", "Secrets.yml", ".hidden.yaml", "programs", ""])
def test_only_files_of_a_house_are_taken_from_the_tree(name):
    assert AppliedFiles.from_value(applied({name: "x"}).value()) is None


@pytest.mark.parametrize("pattern", ["#", "@.#", "@.files", "@.files.#"])
def test_no_grant_covers_the_files(pattern):
    rights = Rights(rules_in({"rules": [[[pattern], [], mode] for mode in ("read", "write")]}))
    assert not rights.may(("@", "files"), "read")
    assert not rights.may(("@", "files"), "write")
    assert not rights.reads_all_below(("@", "files"))


def test_the_first_format_is_read():
    files = AppliedFiles.from_value(json.loads((FIXTURE / "files.json").read_text()))
    assert files.plain_texts()["rules.yaml"] == MORNING + NIGHT
    assert files.meaning == meaning_of(json.loads((FIXTURE / "record.json").read_text()))
    assert list(files.latest.changed) == ["agent.rules.house.night"]
    assert FolderNote.read(FIXTURE / "house.folder.json").revision == files.latest.id


def git(folder: Path, *words: str) -> None:
    who = ["-c", "user.name=owner", "-c", "user.email=owner@example.org"]
    subprocess.run(["git", *who, *words], cwd=folder, check=True, capture_output=True)


def commit(folder: Path, text: str) -> dict[str, str]:
    (folder / "rules.yaml").write_text(text)
    git(folder, "add", "rules.yaml")
    git(folder, "commit", "--message", "Edit")
    return hashes_of({"rules.yaml": text})


@pytest.mark.parametrize(
    ("applied", "base", "commits", "is_trusted"),
    [
        ("AB", 0, "ABA", True),
        ("AB", 0, "BA", False),
        ("ABA", 1, "A", False),
        ("ABA", 1, "AB", False),
        ("ABA", 1, "ABAB", True),
        ("ABAB", 2, "ABA", False),
        ("ABC", 0, "ACA", True),
        ("AAB", 1, "ABA", True),
    ],
)
def test_commits_count_only_after_the_folders_base(applied, base, commits, is_trusted):
    assert is_committed_since(list(applied), base, list(commits)) == is_trusted


@pytest.mark.needs("git")
def test_git_tells_a_revert_here_from_one_that_was_missed(tmp_path):
    assert not has_held_last(tmp_path, [{}, hashes_of({"rules.yaml": MORNING})], 0)
    git(tmp_path, "init")
    first = commit(tmp_path, MORNING)
    assert has_held_last(tmp_path, [{}, first], 0)
    assert not has_held_last(tmp_path, [first, {}, first], 1)
    second = commit(tmp_path, MORNING + NIGHT)
    assert not has_held_last(tmp_path, [first, second, first], 1)
    git(tmp_path, "revert", "--no-edit", "HEAD")
    assert has_held_last(tmp_path, [first, second], 0)
    assert not has_held_last(tmp_path, [first, {}], 0)
    git(tmp_path, "rm", "rules.yaml")
    git(tmp_path, "commit", "--message", "Remove")
    assert has_held_last(tmp_path, [first, {}], 0)


# -- real hosts ----------------------------------------------------------------------------------------------------


def texts_in(folder: Path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in folder.glob("*.yaml")}


def rules_of(host: RealHouse) -> list[str]:
    return [
        path.rpartition(".")[2] for path in host.kv("list", "agent.rules.house", "--template", "{path}").split()[1:]
    ]


def two_hosts(root: Path) -> tuple[RealHouse, RealHouse]:
    both = (RealHouse(root / "a", "attic"), RealHouse(root / "b", "cellar"))
    hosts = {one.host: {name: {"listen": f"127.0.0.1:{port}"} for name, port in one.ports.items()} for one in both}
    hosts["cellar"]["node"]["peer"] = hosts["attic"]["node"]["listen"]
    for host in both:
        host.write(f"hosts: {json.dumps(hosts)}\n{VALUES}")
        host.write(MORNING, "rules.yaml")
    return both


def running(host: RealHouse, *options):
    return host.up("--host", host.host, *options)


@contextmanager
def both_running(attic: RealHouse, cellar: RealHouse) -> Iterator[None]:
    with running(attic):
        attic.kv("cluster", "invite", "cellar", "--file", attic.root / "invitation")
        with running(cellar, "--invitation", attic.root / "invitation"):
            yield


def until_applied(host: RealHouse, name: str, text: str) -> None:
    host.until("@.files", lambda files: text in files["texts"].get(name, ""))


@pytest.mark.slow
@pytest.mark.integration
@pytest.mark.timeout(300)
def test_a_folder_that_is_behind_is_stopped_and_brought_up_to_date(real_house):
    attic, cellar = two_hosts(real_house.root)
    with both_running(attic, cellar):
        attic.write(MORNING + NIGHT, "rules.yaml")
        attic.apply()
        until_applied(cellar, "rules.yaml", NIGHT)
        cellar.write(MORNING + NOON, "rules.yaml")
        said = cellar.kv("apply", "--yes", code=4)
        assert "is behind what was applied on attic" in said
        assert "delete agent.rules.house.night" in said
        assert "first run kv export" in said
        assert "would overwrite your edits in rules.yaml" in cellar.kv("export", code=4)
        assert (cellar.folder / "rules.yaml").read_text() == MORNING + NOON

        (cellar.folder / "rules.yaml").unlink()
        cellar.write(f"rules:\n{NOON}", "noon.yaml")
        assert cellar.kv("export") == "rules.yaml"
        cellar.apply()
        assert rules_of(cellar) == ["morning", "night", "noon"]

        until_applied(attic, "noon.yaml", NOON)
        shutil.rmtree(attic.folder)
        attic.folder.mkdir()
        attic.kv("export")
        assert texts_in(attic.folder) == texts_in(cellar.folder)
        assert "heron" in attic.kv("dump", "@")
        assert "heron" not in attic.kv("dump", "@", "--no-secrets")
        (attic.folder / "noon.yaml").unlink()  # now a deliberate step back
        attic.apply()
        assert rules_of(attic) == ["morning", "night"]


@pytest.mark.proof
@pytest.mark.integration
@pytest.mark.needs("git")
@pytest.mark.timeout(900)
def test_copies_reverts_checkouts_and_the_page(real_house):
    attic, cellar = two_hosts(real_house.root)
    git(cellar.folder, "init")
    commit(cellar.folder, MORNING)
    checkout = shutil.copytree(attic.folder, real_house.root / "checkout")
    with both_running(attic, cellar):
        attic.write(MORNING + NIGHT, "rules.yaml")
        attic.apply()
        until_applied(cellar, "rules.yaml", NIGHT)
        assert "nothing was renamed" in cellar.kv("rename", "home.away", "home.gone", "--yes", code=4)
        commit(cellar.folder, MORNING + NIGHT)
        git(cellar.folder, "revert", "--no-edit", "HEAD")
        cellar.apply()
        assert rules_of(cellar) == ["morning"]

        assert "bring back agent.rules.house.night" in attic.kv("apply", "--yes", code=4)
        attic.write(MORNING + NOON, "rules.yaml")  # copied by hand, and then edited
        attic.apply()
        attic.kv("apply", checkout, "--yes")
        assert rules_of(attic) == ["morning"]
        attic.kv("apply", "--yes", "--force")
        assert rules_of(attic) == ["morning", "noon"]

        attic.write(MORNING + NOON + NIGHT, "rules.yaml")  # not applied
        attic.kv("set", "agent.rules.house.tea", '{"at": "16:00", "do": {"home.away": false}}')
        attic.kv("export")
        until_applied(cellar, "exported-1.yaml", "16:00")
        cellar.kv("export")
        assert (cellar.folder / "rules.yaml").read_text() == MORNING + NOON
        assert cellar.kv("plan") == "no changes"
        cellar.until("@.house.hosts.cellar", lambda report: not report.get("stale_files"))
        attic.apply()
        attic.kv("rename", "home.away", "home.gone", "--yes")
        until_applied(cellar, "rules.yaml", "home.gone")
        cellar.kv("export")
        assert texts_in(cellar.folder) == texts_in(attic.folder)

        main = attic.folder / "house.yaml"
        main.write_text(main.read_text().replace('"cellar": {', '"cellar": {"job": {}, '))
        attic.apply()
        assert "job/house" not in cellar.kv("get", "@.house.hosts.cellar")
        assert "the files now let cellar run job/house" in cellar.kv("export", code=None)
        cellar.until("@.house.hosts.cellar", lambda report: "job/house" in report["agents"])


@pytest.mark.proof
@pytest.mark.integration
@pytest.mark.timeout(900)
def test_applies_on_both_sides_of_a_cut_lose_nothing(real_house):
    attic, cellar = two_hosts(real_house.root)
    with both_running(attic, cellar):
        until_applied(cellar, "rules.yaml", MORNING)
    for host, rule in ((attic, NIGHT), (cellar, NOON)):
        with running(host):
            host.write(MORNING + rule, "rules.yaml")
            host.apply()
    with running(attic), running(cellar):
        until_applied(attic, "rules.yaml", NOON)
        assert "delete agent.rules.house.noon" in attic.kv("apply", "--yes", code=4)
        assert "copy those changes from the files on cellar" in attic.kv("export", code=4)
        attic.write(MORNING + NIGHT + NOON, "rules.yaml")
        attic.apply()
        cellar.kv("export")
        assert texts_in(cellar.folder) == texts_in(attic.folder)
        assert "@.files" not in cellar.kv("conflicts", code=None)


@pytest.mark.proof
@pytest.mark.integration
@pytest.mark.timeout(900)
@pytest.mark.parametrize("old_copy", [None, MORNING, MORNING + NOON], ids=["none", "old", "old and edited"])
def test_a_backup_brings_the_files_to_a_new_disk(real_house, old_copy):
    house = RealHouse(real_house.root / "disk")
    house.write(VALUES + "agents: {mqtt: {}}\n")
    house.write(MORNING, "rules.yaml")
    house.write("mqtt: {broker.lan: {password: otter}}\n", "secrets.yaml")
    backup = real_house.root / "house.tar"
    with house.up():
        house.write(MORNING + NIGHT, "rules.yaml")
        house.apply()
        house.kv("backup", backup)
        assert "otter" not in house.kv("dump", "@")
        house.kv("doctor", "--bundle", real_house.root / "bundle.tar.gz", code=None)
    with tarfile.open(real_house.root / "bundle.tar.gz") as bundle:
        assert not any(b"heron" in bundle.extractfile(member).read() for member in bundle if member.isfile())
    texts = texts_in(house.folder)
    del texts["secrets.yaml"]
    shutil.rmtree(house.root)
    house.folder.mkdir(parents=True)
    house.kv("restore", backup)
    if old_copy:
        house.write(texts["house.yaml"].decode())
        house.write(old_copy, "rules.yaml")
    with house.up():
        if old_copy:
            assert "delete agent.rules.house.night" in house.kv("apply", "--yes", code=4)
            (house.folder / "rules.yaml").unlink()
        house.kv("export")
        assert texts_in(house.folder) == texts
        assert house.kv("plan") == "no changes"
        wait_for(lambda: house.kv("errors", "list", "house", code=None) == "no errors", "the end of the error")


@pytest.mark.proof
@pytest.mark.integration
def test_a_house_that_was_applied_without_its_files_stores_them_at_its_start(real_house):
    real_house.write(VALUES)
    with real_house.up(), sync.connect(real_house.address) as client:
        client.delete("@.files")
    with real_house.up():
        until_applied(real_house, "house.yaml", "heron")


@pytest.mark.proof
@pytest.mark.integration
@pytest.mark.needs("git")
@pytest.mark.timeout(900)
@pytest.mark.parametrize("how", ["exported", "copied", "copied and edited"])
def test_a_revert_on_one_host_is_not_undone_from_the_other(real_house, how):
    attic, cellar = two_hosts(real_house.root)
    for host in (attic, cellar):
        git(host.folder, "init")
        commit(host.folder, MORNING)
    with both_running(attic, cellar):
        commit(attic.folder, MORNING + NIGHT)
        attic.apply()
        until_applied(cellar, "rules.yaml", NIGHT)
        if how == "exported":
            cellar.kv("export")
        else:
            cellar.write(MORNING + NIGHT + (NOON if "edited" in how else ""), "rules.yaml")
        git(attic.folder, "revert", "--no-edit", "HEAD")
        attic.apply()
        cellar.until("@.files", lambda files: NIGHT not in files["texts"]["rules.yaml"])
        assert "bring back agent.rules.house.night" in cellar.kv("apply", "--yes", code=4)
        if "edited" in how:
            assert "would overwrite your edits in rules.yaml" in cellar.kv("export", code=4)
            (cellar.folder / "rules.yaml").write_text(MORNING)
        cellar.kv("export")
        assert texts_in(cellar.folder) == texts_in(attic.folder)
        cellar.apply()
        assert rules_of(cellar) == ["morning"]


@pytest.mark.proof
@pytest.mark.integration
@pytest.mark.timeout(900)
def test_the_advice_for_a_folder_that_is_ahead_puts_its_edit_into_effect(real_house):
    attic, cellar = two_hosts(real_house.root)
    with both_running(attic, cellar):
        until_applied(cellar, "rules.yaml", MORNING)
    cellar.write("agents: {series: {}}\n", "series.yaml")
    with running(attic), running(cellar):
        assert "the tree differs" in cellar.log
        advice = cellar.kv("doctor", code=None)
        assert "run kv apply on cellar" in advice
        assert "kv export" not in advice
        assert "copy this folder to attic, and run kv apply on that copy" in cellar.kv("apply", "--yes", code=4)
        attic.kv("apply", shutil.copytree(cellar.folder, attic.root / "copy"), "--yes")
        assert cellar.kv("plan") == "no changes"
        assert "run kv export on attic" in attic.kv("doctor", code=None)
        attic.kv("export")
        assert texts_in(attic.folder) == texts_in(cellar.folder)


@pytest.mark.proof
@pytest.mark.integration
@pytest.mark.needs("git:history")
@pytest.mark.timeout(900)
def test_after_an_upgrade_nothing_is_said_of_edits_that_were_not_made(real_house, tmp_path, monkeypatch):
    attic, cellar = two_hosts(real_house.root)
    for host in (attic, cellar):
        host.write("agents: {mqtt: {}, series: {}}\n", "agents.yaml")
    with monkeypatch.context() as earlier:
        for name, value in environment_of(unpacked("0.9.0", tmp_path)).items():
            earlier.setenv(name, value)
        with both_running(attic, cellar):
            assert "0.9.0" in attic.kv("--version")
            attic.write(MORNING + NIGHT, "rules.yaml")
            attic.apply()
    with running(attic), running(cellar):
        assert attic.kv("plan") == "no changes"
        assert "the tree differs" not in attic.log
        assert "the tree differs" in cellar.log
        until_applied(cellar, "rules.yaml", NIGHT)
        said = cellar.kv("export", code=4)
        assert "move it out of the folder" in said
        assert "edit" not in said
        (cellar.folder / "rules.yaml").unlink()
        cellar.kv("export")
        assert texts_in(cellar.folder) == texts_in(attic.folder)
