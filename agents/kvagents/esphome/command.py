"""``kv esphome``: find and adopt boards that run ESPHome."""

from kvagents.esphome.config import DISCOVERED
from kvagents.framework.cli.adoption import adoption_group

esphome = adoption_group(DISCOVERED, help="Find and adopt boards that run ESPHome.")
