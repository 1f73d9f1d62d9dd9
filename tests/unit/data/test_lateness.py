"""The marks of late events and writes."""

from hypothesis import given
from hypothesis import strategies as st

from kvnode.data.lateness import PROMPT_S, TOO_LATE_S, delay_of, delayed, may_act, repeated
from kvnode.model.outcomes import unmarked

DELAYS = st.floats(PROMPT_S, 1e8)


@given(DELAYS, DELAYS)
def test_delays_add_up_and_are_never_overstated(first_s, second_s):
    author = delayed(delayed("mqtt/hall [qos 2]", first_s), second_s)
    assert -1e-6 <= first_s + second_s - delay_of(author) <= 0.21
    assert (unmarked(author), author.count("[late"), "[qos 2]" in author) == ("mqtt/hall", 1, True)


def test_only_an_event_that_is_recent_and_not_repeated_may_act():
    assert delayed("mqtt", PROMPT_S / 2) == "mqtt"
    assert may_act(delayed("mqtt", TOO_LATE_S - 1))
    assert not may_act(delayed("mqtt", TOO_LATE_S))
    assert not may_act(repeated("mqtt", 0))
