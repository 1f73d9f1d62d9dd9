"""Runs a host's programs, in the foreground or under systemd.

The ``steward`` decides what runs. ``supervisor`` runs it as child processes, or ``units`` as services.
"""
