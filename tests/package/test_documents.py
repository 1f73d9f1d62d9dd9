"""The manual and the files for monitoring in the Debian package."""

from __future__ import annotations

import re
from pathlib import Path

from distribution.commands import ROOT
from distribution.deb import write_documents
from tests.docs.test_files import BLOCK


def test_each_link_of_the_packaged_manual_leads_to_a_file(tmp_path: Path) -> None:
    write_documents(tmp_path)
    documents = tmp_path / "usr/share/doc/kvnode"
    pages = list(documents.rglob("*.md"))
    assert len(pages) > len(list(ROOT.glob("docs/**/*.md")))
    broken = []
    for page in pages:
        targets = re.findall(r"\]\((?!\w+:)([^)#]+)", BLOCK.sub("", page.read_text()))
        broken += [f"{page.name}: {target}" for target in targets if not (page.parent / target).exists()]
    assert broken == []
    assert list(documents.glob("docs/*.py")) == []


def test_the_alert_rules_are_outside_the_documents(tmp_path: Path) -> None:
    write_documents(tmp_path)
    rules = tmp_path / "usr/share/kvnode/monitoring/kvnode.rules.yml"
    assert rules.resolve() == rules
    assert rules.read_text() == (ROOT / "docs/monitoring/kvnode.rules.yml").read_text()
