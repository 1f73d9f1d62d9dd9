"""The report of a trial in the web interface."""

from kvagents.framework.cli.page import Page

PAGE = Page("Trial", __file__)
