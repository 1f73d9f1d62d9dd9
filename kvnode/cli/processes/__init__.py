"""Runs, connects and ends other processes."""
