"""The tools that ``kvhouse.testing`` and the tests of agents share, such as nodes as processes."""
