"""The harnesses that test the store: simulator, torture, soak, contract suites, and nodes in one process."""
