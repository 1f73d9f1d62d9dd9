"""Finds mistakes in rules, and explains how they were read. Pure.

Start with ``checks``, which validates all rules together.
"""
