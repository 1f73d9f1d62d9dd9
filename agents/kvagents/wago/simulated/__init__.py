"""A WAGO controller without hardware: ``kv agent simulate wago``."""
