from tests.support.invariants import invariants

__all__ = ["invariants"]
