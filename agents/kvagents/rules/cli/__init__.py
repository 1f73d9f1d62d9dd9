"""Holds the larger parts of ``kv rules``.

The command itself is in ``kvagents.rules.command``.
"""
