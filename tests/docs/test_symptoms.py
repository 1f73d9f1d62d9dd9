"""The index of symptoms quotes the product's own messages, and the pages that the product names exist."""

from __future__ import annotations

import re

import pytest

from tests.agents.conftest import node
from tests.docs.literals import BLANK, has_text, product
from tests.docs.sources import ROOT
from tests.support.commands import kv_here

__all__ = ["kv_here", "node"]

PAGE = (ROOT / "docs/how-to/troubleshoot.md").read_text(encoding="utf-8")
SYMPTOMS = re.findall(r"(?m)^\| (?!kvnode says)(.*?) \|", PAGE.partition("\n## ")[2])
PLACEHOLDER = re.compile(r"\b(?:ADDRESS|FILE|N|NAME|PATH|TIME|VERSION)\b")


@pytest.mark.slow
def test_each_symptom_is_a_message_of_the_product() -> None:
    assert SYMPTOMS
    templates = [PLACEHOLDER.sub(BLANK, symptom.strip('"')) for symptom in SYMPTOMS]
    assert [template for template in templates if not has_text(product(), template)] == []


@pytest.mark.integration
def test_a_failed_command_leads_to_its_symptom(node, kv_here) -> None:
    def symptoms_of(*words: str) -> list[str]:
        printed = kv_here("--node", node.address, *words).err
        quotes = [symptom.strip('"') for symptom in SYMPTOMS]
        return [quote for quote in quotes if re.search(PLACEHOLDER.sub(".+", re.escape(quote)), printed)]

    node.start()
    assert symptoms_of("get", "home.lamp") == ["no value at PATH"]
    node.kill()
    assert symptoms_of("get", "home.lamp", "--timeout", "1") == ["no node could be reached"]


@pytest.mark.parametrize(
    ("source", "is_message"),
    [
        ("print(f'no link to {peer}: {why}')", True),
        ("TEXT = 'no link to {name}'", True),
        ("print(f'no link to host {peer}')", False),
        ("'''no link to {name}'''", False),
        ("# no link to {name}", False),
    ],
)
def test_only_the_words_of_a_message_count(source: str, is_message: bool) -> None:
    assert has_text([source], f"no link to {BLANK}") is is_message


def test_the_pages_that_the_product_names_exist() -> None:
    pages = {page for source in product() for page in re.findall(r"docs/[a-z0-9/-]+\.md", source)}
    assert "docs/how-to/upgrade-from-0.md" in pages
    assert [page for page in pages if not (ROOT / page).is_file()] == []
