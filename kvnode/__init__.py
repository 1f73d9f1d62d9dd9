"""kvnode: a masterless, replicated key-value store for buildings."""
