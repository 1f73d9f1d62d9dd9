"""The network as a diagram in the web interface."""

from kvagents.framework.cli.page import Page

PAGE = Page("Network", __file__)
