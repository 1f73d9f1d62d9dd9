"""Optional parts for agents: alarms, outgoing HTTP, TLS and a durable queue."""
