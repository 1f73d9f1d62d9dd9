"""The state of the house in status, findings and metrics. ``contributor`` offers it to the node."""
