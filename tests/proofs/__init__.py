"""Runs the proofs in shards, and keeps each shard's latest result: ``make proofs``."""
