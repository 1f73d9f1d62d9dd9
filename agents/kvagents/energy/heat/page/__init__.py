"""The heating page of the web interface."""

from kvagents.framework.cli.page import Page

PAGE = Page("Heating", __file__)
