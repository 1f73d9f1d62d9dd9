"""Rules in words, through the server's wording and the page's own ``phrases.js``."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any

from kvagents.framework import Config
from kvagents.rules.page.wording.sentences import meanings
from kvagents.web.assets import STATIC
from kvnode.core.path import Path
from kvnode.data.text.value_text import to_data
from kvnode.model.kinds import catalogue
from tests.agents.rules.house import HOUSE, ROOT

SCRIPT = """
import { readFileSync } from "node:fs";
const { folder, language, kinds, texts } = JSON.parse(readFileSync(0, "utf8"));
const { GERMAN } = await import(`${folder}/german.js`);
const { inSentences } = await import(`${folder}/phrases.js`);
function t(english, gaps = {}) {
  if (language === "de" && !Object.hasOwn(GERMAN, english)) throw new Error(`no German for: ${english}`);
  return (language === "de" ? GERMAN[english] : english).replace(/\\{(\\w+)\\}/g, (_, gap) => gaps[gap].toString());
}
const state = (value, kind) => t((kinds[kind]?.states ?? ["off", "on"])[Number(value)]);
const plain = (value) => (typeof value === "object" ? Object.values(value).join("/") : value);
const speaker = {
  t,
  name: () => undefined,
  value: ({ value, kind, unit }) =>
    typeof value === "boolean" ? state(value, kind) : `${plain(value)} ${unit ?? ""}`.trim(),
  number: String,
  clock: String,
  day: (day) => new Date(2024, 0, 1 + day).toLocaleDateString(language, { weekday: "short" }),
  title: (title) => (language === "de" ? t(title) : title.toLowerCase()),
};
console.log(JSON.stringify(texts.map((sentences) => inSentences(sentences, speaker))));
"""


def tree_of(about: Mapping[str, Any]) -> dict[Path, Any]:
    """The annotations of paths, each given whole or as a kind."""
    return {Path.parse(f"@.about.{path}"): {"kind": it} if isinstance(it, str) else it for path, it in about.items()}


def phrases(entry: Mapping[str, Any], tree: Mapping[Path, Any]) -> list[Any]:
    """The sentences of a rule, as the server sends them."""
    path = ROOT / ("it",)
    return meanings(Config(ROOT, {ROOT: HOUSE, path: entry}, tree), [path], HOUSE["zone"])[path].sentences


def spoken(texts: Sequence[Sequence[Any]], language: str = "en") -> list[str]:
    """Turn lists of sentences into texts. A template without a translation is an error."""
    given = {"folder": STATIC.as_uri(), "language": language, "kinds": catalogue()["kinds"], "texts": to_data(texts)}
    command = ["node", "--no-warnings", "--input-type=module", "--eval", SCRIPT]
    done = subprocess.run(command, input=json.dumps(given), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)
