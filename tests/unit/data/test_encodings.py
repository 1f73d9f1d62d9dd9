"""People's bytes give the text that they typed, or one line that names the cause."""

from __future__ import annotations

import codecs

import pytest

from kvnode.data.system.small_files import read_text
from kvnode.data.text.encodings import NotText, decode_export, decode_text

TEXT = "name: Küche\nprice: 3 €\n"
MARKED = [f"\ufeff{TEXT}".encode(name) for name in ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be")]


@pytest.mark.parametrize("data", [TEXT.encode(), *MARKED])
def test_a_byte_order_mark_is_followed(data):
    assert decode_text(data) == TEXT
    assert decode_export(data).text == TEXT


def test_zero_bytes_in_a_typed_value_are_kept():
    assert decode_text(b"a\0b\0") == "a\0b\0"


@pytest.mark.parametrize(
    ("data", "says"),
    [
        ("a: 1\nb: gehëim\n".encode("cp1252"), "line 2: not UTF-8 text; save it as UTF-8"),
        (codecs.BOM_UTF8 + b"a\n\xff", "line 2: not UTF-8 text; save it as UTF-8"),
        ("\ufeff\u010a\nb\nc".encode("utf-16-le")[:-1], "line 3: not UTF-16-LE text; save it as UTF-8"),
    ],
)
def test_an_edited_file_is_refused_with_its_line(data, says):
    with pytest.raises(NotText) as caught:
        decode_text(data)
    assert str(caught.value) == says


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le", "utf-16-be"])
def test_an_export_needs_no_mark(encoding):
    assert decode_export(TEXT.encode(encoding)) == (TEXT, encoding)


@pytest.mark.parametrize("data", [b"", codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE])
def test_an_empty_export_logs_nothing(data, caplog):
    assert decode_export(data).text == ""
    assert not caplog.records


@pytest.mark.parametrize("data", ["Ťažký;1\n".encode("cp1250"), TEXT.encode("utf-16")[:-1]])
def test_an_export_is_not_guessed_at(data):
    with pytest.raises(NotText, match="not UTF-8, UTF-16 or Windows-1252 text"):
        decode_export(data)


@pytest.mark.parametrize("ending", ["\r\n", "\r"])
def test_a_file_is_read_with_unix_line_endings(tmp_path, ending):
    (tmp_path / "f").write_bytes(TEXT.replace("\n", ending).encode("utf-16"))
    assert read_text(tmp_path / "f") == TEXT
