"""Each format sorts a candidate between the previous release and its own, by the comparer that its users have."""

from __future__ import annotations

import sys
from itertools import pairwise
from pathlib import Path

import pytest
from packaging.version import Version

from distribution.commands import BuildError, run
from distribution.deb import Target
from distribution.publish import release_notes, version_to_publish
from distribution.versions import debian_version, image_tag, is_latest, sort_key
from tests.package.github import asset_name

IN_ORDER = ["0.9.0", "0.10.0", "1.0.0rc1", "1.0.0rc2", "1.0.0rc10", "1.0.0", "1.0.1rc1", "1.0.1"]


def test_we_sort_and_spell_versions_as_pip_does() -> None:
    assert all(older < newer for older, newer in pairwise(map(sort_key, IN_ORDER)))
    assert [str(version) for version in sorted(map(Version, reversed(IN_ORDER)))] == IN_ORDER


@pytest.mark.needs("dpkg")
def test_dpkg_sorts_the_packages() -> None:
    for older, newer in pairwise(map(debian_version, IN_ORDER)):
        run("dpkg", "--compare-versions", f"{older}-deb13", "lt", f"{newer}-deb12")


def test_the_files_of_packages_keep_their_names_and_order_on_github(tmp_path: Path) -> None:
    names = [Target("12", "arm64").file_name(version) for version in IN_ORDER]
    for name in names:
        (tmp_path / asset_name(name)).touch()
    assert run("ls", "-v", tmp_path).split() == names


@pytest.mark.proof
@pytest.mark.parametrize(("library", "comparer"), [("awesomeversion", "AwesomeVersion"), ("semver", "Version.parse")])
def test_home_assistant_and_semver_sort_the_image_tags(library: str, comparer: str, tmp_path: Path) -> None:
    run(sys.executable, "-m", "uv", "pip", "install", "--target", tmp_path, library)
    tags = [image_tag(version) for version in IN_ORDER]
    program = f"import sys, {library}; print(*sorted(sys.argv[1:], key={library}.{comparer}))"
    assert run(sys.executable, "-c", program, *reversed(tags), PYTHONPATH=str(tmp_path)).split() == tags


def test_only_the_highest_final_release_is_the_latest() -> None:
    assert not is_latest("1.0.0rc1", [])
    assert not is_latest("1.0.0rc1", ["0.9.0", "1.0.0rc1"])
    assert is_latest("1.0.0", ["0.9.0", "1.0.0rc1", "1.0.0", "1.1.0rc1"])
    assert not is_latest("1.9.1", ["1.10.0"])


def test_only_the_commit_of_a_release_is_published(tmp_path: Path) -> None:
    (tmp_path / "pyproject.toml").write_text('[project]\nversion = "1.0.0rc1"\n')
    (tmp_path / "CHANGELOG.md").write_text("# Changelog\n\n## 1.0.0rc1, 2030-01-01\n")
    assert version_to_publish(tmp_path, "v1.0.0rc1") == "1.0.0rc1"
    (tmp_path / "CHANGELOG.md").write_text("# Changelog\n\n## 1.0.0, not released yet\n")
    for tag in ("v1.0.0", "v1.0.0rc1"):
        with pytest.raises(BuildError, match="not on the commit of that release"):
            version_to_publish(tmp_path, tag)


def test_the_notes_link_to_the_manual_of_their_release() -> None:
    notes = release_notes("\n[a](docs/a.md#b) [c](https://example.com/)\n", "https://example.org/blob/v1")
    assert notes == "[a](https://example.org/blob/v1/docs/a.md#b) [c](https://example.com/)"
