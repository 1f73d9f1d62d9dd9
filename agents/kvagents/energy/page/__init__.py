"""The energy page of the web interface: flows, the plan, and the reasons."""

from kvagents.framework.cli.page import Page

PAGE = Page("Energy", __file__)
