"""The entries that the agent's guide shows one at a time."""

import textwrap

from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.planning.checks import check
from tests.docs.test_files import PAGES, blocks


def test_each_entry_is_valid_in_a_site_with_a_grid():
    examples = [block for block in blocks(PAGES["docs/agents/ems.md"], "yaml") if block.startswith("ems.")]
    assert examples
    for example in examples:
        entries = "ems: {dest: home.energy}\n" + example
        if "type: grid" not in example:
            entries += "ems.house.grid: {type: grid, at: home.grid}\n"
        text = "agents:\n" + textwrap.indent(entries, "  ")
        check(compile_house(merge({"ems.md": text})), is_complete=False)
