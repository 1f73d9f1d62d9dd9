"""Reports a host's health, and backs it up.

``health`` writes the report. ``archive`` makes and restores a backup, and ``nightly`` schedules it.
"""
