"""The pieces of an output's state, which ``parts.PartState`` puts together. Pure.

A piece takes events, and decides what each event means for its fields. Other modules only read the fields.
``invariants`` checks the invariants that stand beside the fields. Times are monotonic seconds.
"""
