"""CSV as people save it."""

from __future__ import annotations

import csv
import io

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvnode.data.text import csv_text

CELLS = st.text('ab,;"\n|', min_size=1).map(lambda text: f"<{text}>")


@given(st.lists(st.lists(CELLS, min_size=1, max_size=3), max_size=4), st.sampled_from(csv_text.DELIMITERS))
def test_written_rows_are_read_back(table: list[list[str]], delimiter: str):
    text = io.StringIO(newline="")
    csv.writer(text, delimiter=delimiter).writerows(table)
    text.seek(0)
    assert [cells for _, cells in csv_text.rows(text, delimiter)] == table


def test_rows_are_numbered_by_their_first_line():
    lines = io.StringIO('Title\n a ;"b\nc"\n\n;\n\' d ;e')
    assert list(csv_text.rows(lines, ";", after=1)) == [(2, ["a", "b\nc"]), (6, ["' d ", "e"])]


def test_an_open_quote_does_not_swallow_rows_in_silence():
    with pytest.raises(ValueError, match="line 2: a quote is never closed"):
        list(csv_text.rows(io.StringIO('a,b\nc,"d\ne,f\n'), ","))


def test_the_commonest_delimiter_is_tried_first():
    assert next(csv_text.header_candidates(["a;b, c;d\n"])) == (1, ";", ["a", "b, c", "d"])


@pytest.mark.parametrize(("text", "cell"), [("=1+1", "'=1+1"), ("@a", "'@a"), ("'a", "''a"), ("a=b", "a=b")])
def test_text_is_never_a_formula(text: str, cell: str):
    assert csv_text.inert(text) == cell
