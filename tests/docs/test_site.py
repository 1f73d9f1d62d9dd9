"""The documentation as a site, and the links of the pages outside it."""

from __future__ import annotations

import os
import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
OUTSIDE = sorted(
    str(page.relative_to(ROOT)) for page in [*ROOT.glob("*.md"), *ROOT.glob("schema/*.md"), *ROOT.glob("bench/*.md")]
)


@pytest.mark.slow
def test_the_site_builds_without_a_warning_and_loads_nothing_from_elsewhere(tmp_path: Path) -> None:
    env = os.environ | {"NO_MKDOCS_2_WARNING": "1"}
    # Not --quiet: that hides warnings from --strict too.
    command = [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", str(tmp_path / "site")]
    done = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=False, timeout=100)
    assert done.returncode == 0, done.stderr
    assert "WARNING" not in done.stderr
    assert not list(tmp_path.rglob("*.py"))
    page = (tmp_path / "site" / "index.html").read_text(encoding="utf-8")
    assert not re.findall(r"<(?:script|link|img)[^>]+(?:src|href)=\"?https?:", page)
    assert [str(source) for source in (ROOT / "docs").rglob("*.md") if loses_headings(source, tmp_path / "site")] == []
    for former in runpy.run_path(str(ROOT / "docs/navigation.py"))["MERGED"]:
        redirect = tmp_path / "site" / former / "index.html"
        (url,) = re.findall(r'href="([^"]+)"', redirect.read_text(encoding="utf-8"))
        assert (redirect.parent / url / "index.html").is_file(), former


def loses_headings(source: Path, site: Path) -> bool:
    """Return True if the built page has fewer or more headings than its source, as after a broken code block."""
    name = source.relative_to(ROOT / "docs").with_suffix("")
    if name.parts[0] == "examples":
        return False
    built = site / (name.parent if name.name == "index" else name) / "index.html"
    text = re.sub(r"(?ms)^ *```.*?^ *```$", "", source.read_text(encoding="utf-8"))
    return len(re.findall(r"(?m)(?:^|\. )#+ ", text)) != len(re.findall(r"<h\d id=", built.read_text(encoding="utf-8")))


@pytest.mark.parametrize("name", OUTSIDE)
def test_links_lead_somewhere(name: str) -> None:
    text = re.sub(r"```.*?```", "", (ROOT / name).read_text(encoding="utf-8"), flags=re.DOTALL)
    for target in re.findall(r"\]\(([^)#\s]+)[^)]*\)", text):
        if not target.startswith(("http:", "https:", "mailto:")):
            assert ((ROOT / name).parent / target).exists(), target
