"""An agent as a process: its bindings and connections, each kept running."""
