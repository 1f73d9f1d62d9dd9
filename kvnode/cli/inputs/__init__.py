"""Reads values and rows from files and standard input."""
