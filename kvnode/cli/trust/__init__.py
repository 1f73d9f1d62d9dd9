"""Handles keys, rights and secrets."""
