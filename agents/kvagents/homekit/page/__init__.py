"""The pairing code in the web interface."""

from kvagents.framework.cli.page import Page

PAGE = Page("Apple Home", __file__)
