"""Checks of values against JSON Schemas and regular expressions."""
