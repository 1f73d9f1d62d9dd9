"""Keeps parts of an agent running: retries, supervised tasks and shared connections."""
