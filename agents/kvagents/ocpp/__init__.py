"""Wallboxes that speak OCPP 1.6J. The agent is the central system that they dial."""
