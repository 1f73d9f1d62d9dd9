"""``kv set`` and ``kv doctor`` know every subtree that the reference lists."""

import re

from kvnode.cli.checks.entry_checks import system_mistakes
from kvnode.core.path import Path
from tests.docs.sources import ROOT


def test_no_listed_subtree_is_called_unread():
    names = set(
        re.findall(r"^\| \[?`@\.(\w+)", (ROOT / "docs/reference/subtrees.md").read_text(encoding="utf-8"), re.MULTILINE)
    )
    assert len(names) > 20
    assert [
        line for name in names for line in system_mistakes(Path(("@", name)), None) if "nothing reads" in line
    ] == []
