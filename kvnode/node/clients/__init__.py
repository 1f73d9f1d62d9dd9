"""Serves a node's clients: sessions, calls, writes and watches."""
