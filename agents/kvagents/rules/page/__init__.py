"""The rules page of the web interface."""

from kvagents.framework.cli.page import Page

PAGE = Page("Rules", __file__)
