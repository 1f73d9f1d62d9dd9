"""Reads and writes values, counters and devices."""
