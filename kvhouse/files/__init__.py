"""Reads the files of a house, and compiles them into entries.

``documents`` parses a file, ``folder`` merges the files, and ``compiling`` makes the ``model``.
"""
