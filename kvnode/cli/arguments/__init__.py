"""Parses and completes the command line, and hints at what was meant."""
