"""The house in Apple's Home app, as a HomeKit bridge. See docs/agents/homekit.md."""
