"""Decides when a rule runs, and carries out its steps. Pure.

``engine`` takes the input, ``evaluation`` decides for one rule, and ``steps`` carries out a run.
"""
