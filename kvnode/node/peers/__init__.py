"""Links to other nodes: dialling, liveness, discovery, clocks."""
