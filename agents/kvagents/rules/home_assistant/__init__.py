"""Translates Home Assistant automations into rules. Pure, except for ``folder``, ``loading`` and ``storage``.

An automation is translated completely or not at all: a rule that lacks one condition would act at the wrong time.
"""

from kvagents.rules.home_assistant.automation import Translation, automations_in, has_automations, translate
from kvagents.rules.home_assistant.entities import Entities

__all__ = ["Entities", "Translation", "automations_in", "has_automations", "translate"]
