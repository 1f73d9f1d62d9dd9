"""Elects the host that runs the agents which have instances on several hosts."""
