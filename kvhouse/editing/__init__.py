"""Rewrites the files of a house, for an export or a rename.

``exporting`` and ``renaming`` make the new text, and ``moving`` carries out a rename.
"""
