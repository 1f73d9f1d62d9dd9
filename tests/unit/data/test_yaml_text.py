"""The one reader of YAML: what each of its parsers must go on accepting, and its edits."""

from __future__ import annotations

import subprocess
import sys

import pytest

from kvnode.data.text.yaml_text import Dialect, YamlTextError, documents, located_documents, with_entry

SHOUTING = Dialect(lambda text, tag: text.upper(), lambda tag, text: None, max_depth=2, max_aliased=3)


def test_each_parser_reads_files_that_the_other_refuses() -> None:
    assert list(documents('a: [::1]\nb: &küche "x"')) == [{"a": ["::1"], "b": "x"}]
    assert located_documents("a:\tb\t# c", SHOUTING) == [{"a": "B"}]


def test_a_dialect_reads_only_unquoted_values() -> None:
    (found,) = located_documents("a: x\n\nb: ['y', z]", SHOUTING)
    assert found == {"a": "X", "b": ["y", "Z"]}
    assert found.lines == {"a": 1, "b": 3}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a:\n  [[[x]]]", "line 2: nested more than 2 levels deep"),
        ("a: &a [x]\nb: *a\nc: *a", "line 3: aliases repeat more than 3 items"),
    ],
)
def test_a_dialect_sets_the_limits(text: str, message: str) -> None:
    with pytest.raises(YamlTextError, match=message):
        located_documents(text, SHOUTING)


def test_an_entry_is_set_and_removed_and_comments_stay() -> None:
    text = "# boards\nattic: {key: a}  # by the window\n"
    added = with_entry(text, "shed", {"key": "b"})
    assert added == f"{text}shed:\n  key: b\n"
    assert with_entry(added, "shed", None) == text
    assert with_entry(text, "shed", None) is None


def test_no_parser_is_imported_before_it_is_needed() -> None:
    program = "import sys, kvnode.data.text.yaml_text; print({'yaml', 'ruamel'} & sys.modules.keys())"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "set()\n"


@pytest.mark.parametrize("text", ["a:\xa0b", "-\xa0a", "- a:\xa0b", "{a: 1,\xa0b: 2}", "a: {b:\xa0c}", "\xa0a: 1"])
def test_a_no_break_space_in_place_of_a_space_is_named(text: str) -> None:
    for parse in (lambda: list(documents(text)), lambda: located_documents(text, SHOUTING)):
        with pytest.raises(YamlTextError, match="line 1 has a no-break space"):
            parse()


def test_a_no_break_space_in_a_text_or_a_comment_is_accepted() -> None:
    text = '# a:\xa0b\na: &x b:\xa0c\nd: ["\xa0", 5\xa0kW]\ne: |\n  \xa0f:\xa0g\n'
    assert list(documents(text)) == [{"a": "b:\xa0c", "d": ["\xa0", "5\xa0kW"], "e": "\xa0f:\xa0g\n"}]
