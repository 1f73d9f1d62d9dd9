"""Finds a node, and connects to it."""
