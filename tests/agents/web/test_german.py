"""Every text of every page has a German one. The demo's proof checks the same in the browser."""

import re
from collections.abc import Iterator

import pytest

from kvagents.web.assets import STATIC, installed_pages
from kvnode.data.errors import Severity
from kvnode.model.kinds import catalogue, device_types
from kvnode.model.outcomes import Outcome
from kvnode.model.sources import Quality
from kvnode.model.wording import ADVICE, ADVICE_BY_CODE, CHECK_LOCAL_NAME, CHECK_NAME, Headline

MODULES = sorted({*STATIC.glob("*.js"), *STATIC.glob("pages/*.js"), *STATIC.parents[1].glob("**/page/*.js")})
PAIRS = [
    pair
    for part in STATIC.glob("german/*.js")
    for pair in re.findall(r'"([^"]+)":\s+"([^"]+)"', part.read_text(encoding="utf-8"))
]
GERMAN = dict(PAIRS)

TOKEN = re.compile(
    r"""//[^\n]* | /\*.*?\*/ | "(?:\\.|[^"\\\n])*" | '(?:\\.|[^'\\\n])*' | [`{}]
    | (?<=[(,=:?!|&\[])\s*/(?![/*])(?:\\.|\[(?:\\.|[^\]\\])*\]|[^/\\\n])+/""",
    re.VERBOSE | re.DOTALL,
)
GAP = "\0"
PROSE = re.compile(r"^[A-Z][a-z]+:?$|[A-Za-z]{2} [a-z]{2}|^[A-Z][a-z]+ ")
NOT_PROSE = re.compile(
    r"^(kv |\.[a-z]|Arrow|Page(Up|Down)$|(Enter|End|Bridge|Infinity|Content-Type)$"
    r"|[a-z ]+(-main|yes-no)$|big |Wh |Pa |mm )"
)
"""Commands, selectors, keys, a model, class names and units."""
SAME_IN_BOTH = re.compile(r"\b(kvnode|kWh?|min|NAME)\b")


def literals(source: str) -> Iterator[tuple[str, str]]:
    """Yield each string and template of a module, with the code before it. A template has GAP for each ``${}``."""
    at, templates = 0, []  # of each open template: the code before it, its text so far, and the depth of braces
    while token := TOKEN.search(source, at):
        text, before, at = token[0], source[max(0, token.start() - 12) : token.start()], token.end()
        if text[0] in "\"'":
            yield before, text[1:-1]
        elif text == "`":
            templates.append([before, "", 1])
        if templates and text in "`{}":
            templates[-1][2] += 1 if text == "{" else -1
            if templates[-1][2] == 0:
                part = re.compile(r"((?:\\.|[^`\\])*?)(`|\$\{)", re.DOTALL).match(source, at)
                at, templates[-1][1], templates[-1][2] = part.end(), templates[-1][1] + part[1] + GAP, 1
                if part[2] == "`":
                    yield tuple(templates.pop()[:2])


def untranslated(source: str) -> Iterator[str]:
    for before, text in literals(source):
        if before.endswith(("html", "svg")):
            markup = re.sub(r"<(code|pre)\b.*?</\1>", "", text, flags=re.DOTALL)
            shown = re.findall(r'(?:aria-label|title|placeholder|alt)="([^"]*)"', markup)
            shown += re.sub(r'<(?:"[^"]*"|[^>"])*>', GAP, markup).split(GAP)
            words = (re.sub(r"\w+(\.\w+)+", "", SAME_IN_BOTH.sub("", one)) for one in shown)
            yield from (one.strip() for one in words if re.search(r"[A-Za-z]{2}", one))
        elif text not in GERMAN and (
            re.search(r"\bt\($", before) or (PROSE.search(text) and not NOT_PROSE.search(text))
        ):
            yield text


def test_the_check_finds_texts_in_markup_attributes_tables_and_calls():
    source = """// don't
      const a = html`<p title="Tip">Some ${x ? html`<b>${t("unheard")}</b>` : {a: "Table"}.a} ${t("Save")}</p>`;
      say(`Wrote ${path}.`, text.replace(/["`]/g, ""));"""
    assert set(untranslated(source)) == {"Tip", "Some", "unheard", "Table", f"Wrote {GAP}.{GAP}"}


@pytest.mark.parametrize(
    "module",
    [one for one in MODULES if one.name not in ("german.js", "icons.js")],
    ids=lambda one: "-".join(one.parts[-3:]),
)
def test_a_module_has_no_text_without_a_german_one(module):
    assert list(untranslated(module.read_text(encoding="utf-8"))) == []


def test_the_words_that_come_from_python_have_german_ones():
    kinds = catalogue()["kinds"].values()
    words = {text for kind in kinds for text in (kind["title"], *kind.get("states", ()))}
    words |= {page.title for page in installed_pages().values()} | {one.value for one in (*Outcome, *Quality)}
    words |= {*Headline, *(ADVICE[headline] for headline in Headline), *ADVICE_BY_CODE.values()}
    words |= {CHECK_NAME, CHECK_LOCAL_NAME}
    words |= {type.title for type in device_types().values()} | {str(severity).title() for severity in Severity}
    assert words - GERMAN.keys() == set()


def test_each_text_is_translated_once_and_keeps_its_gaps():
    assert len(PAIRS) == len(GERMAN)
    for english, german in PAIRS:
        assert set(re.findall(r"{\w+}", german)) == set(re.findall(r"{\w+}", english)), english
