"""CSV for spreadsheets."""

from datetime import date, datetime

import pytest

from kvnode.data.text.spreadsheet import spreadsheet

ROWS = [("Zeit", "Küche; Süd"), (datetime.fromisoformat("2026-12-01T14:00"), -0.1 - 0.2), (date(2026, 12, 2), None)]


def test_a_decimal_comma_comes_with_semicolons():
    expected = '\ufeffZeit;"Küche; Süd"\r\n2026-12-01 14:00:00;-0,3\r\n2026-12-02;\r\n'
    assert spreadsheet(ROWS, ",").decode() == expected


def test_a_decimal_point_comes_with_commas():
    assert spreadsheet(ROWS).decode() == "\ufeffZeit,Küche; Süd\r\n2026-12-01 14:00:00,-0.3\r\n2026-12-02,\r\n"


@pytest.mark.parametrize(
    ("cell", "written"),
    [
        *((text, f"'{text}") for text in ("=1+1", "@SUM(A1)", "-Keller", "007", "1/2", "1e5", "1. Mai", "WAHR")),
        *((text, text) for text in ("Room 1", "1. OG", "Mai", "21 °C")),
        (0.00001234, "0.00001234"),
        (123456789012345, "123456789012345"),
        (True, "1"),
    ],
)
def test_text_stays_text_and_numbers_keep_their_digits(cell, written):
    assert spreadsheet([[cell]]).decode("utf-8-sig") == f"{written}\r\n"
