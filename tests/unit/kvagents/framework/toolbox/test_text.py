"""Names that are made from titles become stored paths, so they must stay. Decomposed accents count as composed."""

from __future__ import annotations

import pytest

from kvagents.framework.toolbox.text import slug
from kvagents.rules.page.making import _new_name
from kvagents.rules.parsing.rooms import _folded


@pytest.mark.parametrize(
    ("title", "imported", "made_on_the_page", "room"),
    [
        ("Living Room", "living_room", "living_room", "living_room"),
        (" _Küche: Licht--2_ ", "küche_licht_2", "küche_licht_2", "küche_licht_2"),
        ("Große Straße", "große_straße", "große_straße", "grosse_strasse"),
        ("CO₂ m²", "co2_m2", "co₂_m²", "co₂_m²"),
        ("Ku\u0308che", "küche", "küche", "küche"),
        ("厨房 AP", "厨房_ap", "厨房_ap", "厨房_ap"),
        ("?!", "", "new", ""),
        ("a" * 61, "a" * 61, "a" * 60, "a" * 61),
    ],
)
def test_names_in_stored_paths_do_not_change(title, imported, made_on_the_page, room):
    assert slug(title) == imported
    assert _new_name(title) == made_on_the_page
    assert _folded(title) == room
