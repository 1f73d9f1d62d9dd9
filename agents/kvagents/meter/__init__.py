"""Reads the household's electricity meter through its P1 port (DSMR) or its optical interface (SML)."""
