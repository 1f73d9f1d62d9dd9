from fakes import world
from rig import Rig


def relay(*pins, **options):
    return ["relay", dict({"fail_safe": False}, **options), pins]


def rule(*arguments):
    return ["rule", arguments, []]


def test_outputs_start_and_end_at_their_fail_safe_values():
    rig = Rig(relay(1), relay(2, fail_safe=True), relay(3, active_low=True))
    assert world.levels == {1: 0, 2: 1, 3: 1}
    rig.set(2, True)
    assert rig.after(1) == [False, True, True]
    rig.drivers[0].write = None  # a broken driver
    rig.close()
    assert world.levels == {1: 0, 2: 1, 3: 1}


def test_minimum_times_hold_after_a_start_and_without_a_host():
    rig = Rig(relay(1, min_on=60000, min_off=5000, fail_safe_after=1000), relay(2))
    rig.set(0, True)
    rig.set(1, True)
    assert rig.after(4999) == [False, True]
    assert rig.after(1) == [True, True]
    assert rig.after(59999, silence=1000) == [True, True]
    assert rig.after(1, silence=1000) == [False, True]
    assert rig.after(99999) == [False, True]


def test_a_restart_waits_for_minimum_times():
    rig = Rig(relay(1, min_on=100))
    rig.set(0, True)
    rig.after(0)
    assert (rig.after(99, stopping=True), rig.settled) == ([True], False)
    assert (rig.after(1, stopping=True), rig.settled) == ([False], True)


def test_rules_follow_hysteresis_and_delay_without_a_host():
    for kind, sign in (("below", 1), ("above", -1)):
        rig = Rig(
            relay(1, fail_safe_after=1), ["adc", {"interval": 0}, [2]], rule(kind, 1, 0, 2, 2 + sign / 2, True, 100)
        )
        steps = ((0, 999, 0), (-1, 99, 0), (0, 1, 0), (-1, 99, 0), (-1, 1, 1), (0.4, 999, 1), (0.5, 99, 1), (0.5, 1, 0))
        for offset, ms, expected in steps:
            world.set(2, 2 + sign * offset)
            assert rig.after(ms, silence=9999)[0] == expected, (kind, offset, ms)


def test_mutual_interlocks_leave_a_dead_time():
    rig = Rig(
        relay(1, 2), rule("interlock", 0, 1, True, True, True, 500), rule("interlock", 1, 0, True, True, True, 500)
    )
    rig.set(0, True)
    rig.set(1, True)
    rig.step(0, 0, False)
    assert world.levels == {1: 1, 2: 0}
    rig.set(0, False)
    assert rig.after(499) == [False, False]
    assert rig.after(1) == [False, True]


def test_an_interlock_beats_rules_and_minimum_times():
    rules = rule("interlock", 2, 0, True, True, True, 0), rule("equal", 1, 0, False, False, True, 0)
    rig = Rig(relay(1, min_on=9999), ["input", {}, [2, 3]], *rules)
    assert rig.after(1)[0]
    world.set(3, 1)
    assert not rig.after(1)[0]


def test_a_failed_sensor_releases_rules_and_engages_interlocks():
    rig = Rig(
        relay(1, 2), ["ds18b20", {}, [4]], rule("below", 2, 0, 4, 4, True, 0), rule("interlock", 2, 1, 1, 1, True, 0)
    )
    rig.set(1, True)
    assert rig.after(1000) == [False, False, "no sensor answers"]


def test_safe_mode_runs_no_inputs_and_no_rules():
    rig = Rig(relay(1), ["missing", {}, [2]], rule("equal", 0, 0, False, False, True, 0), safe=True)
    assert (rig.after(1), rig.rules) == ([False, None], [])


def test_the_clock_runs_for_a_year():
    rig = Rig()
    for _ in range(365):
        rig.after(86400000)
    assert rig.port.now() == 365 * 86400000


def guarded_pump(*lines, safe=False):
    guard = rule("interlock", 2, 0, True, True, True, 0)
    return Rig(relay(1, 2, fail_safe=True), ["input", {}, [3]], *(lines + (guard,)), safe=safe)


def test_an_interlock_beats_fail_safe_from_start_to_end():
    world.set(3, 1)
    rig = guarded_pump()
    rig.after(1)
    rig.close()
    assert world.driven == {(1, 0), (2, 1)}


def test_an_output_with_an_interlock_is_on_only_while_its_input_is_read():
    rig = guarded_pump()
    assert not world.levels[1]
    assert rig.after(1)[0]
    rig.close()
    assert not world.levels[1]


def test_interlocks_hold_in_safe_mode_and_after_a_failed_start():
    assert guarded_pump(safe=True).after(1) == [False, True, None]
    try:
        guarded_pump(["missing", {}, [4]])
    except ImportError:
        world.calls.append("failed")
    assert (world.calls, world.driven) == (["failed"], {(1, 0), (2, 1)})


def test_mutual_interlocks_beat_two_fail_safe_values():
    rules = rule("interlock", 0, 1, True, True, True, 0), rule("interlock", 1, 0, True, True, True, 0)
    assert Rig(relay(1, 2, fail_safe=True), *rules).after(1) == [True, False]
    assert (2, 1) not in world.driven


def test_an_interlock_on_a_number_is_a_limit():
    for arguments, readings, running in (
        ((2, 2, True, 0), (1.9, 2, 3, 1.9), [True, False, False, True]),
        ((2, 1, True, 0, 1), (0.5, 1.9, 3, 1.5, 0.5), [True, True, False, False, True]),
        ((1, 2, True, 0, -1), (3, 1.5, 0.5, 1.5, 3), [True, True, False, False, True]),
        ((True, True, True, 0), (0, 0.5, 3), [True, False, False]),
    ):
        world.set(2, readings[0])
        rig = Rig(relay(1, fail_safe=True), ["adc", {"interval": 0}, [2]], rule("interlock", 1, 0, *arguments))
        for volts, expected in zip(readings, running):  # MicroPython has no strict
            world.set(2, volts)
            assert rig.after(1)[0] == expected, (arguments, volts)


def test_a_reading_that_is_not_a_number_engages_an_interlock():
    rig = Rig(relay(1, fail_safe=True), ["adc", {"interval": 0}, [2]], rule("interlock", 1, 0, 2, 2, True, 0))
    rig.drivers[1].read = lambda pin: float("nan")
    assert not rig.after(1)[0]


def test_an_interlock_follows_whether_a_dimmed_output_is_on():
    for limit, with_fan in ((True, False), (False, True), (0, True)):
        guard = rule("interlock", 0, 1, limit, limit, True, 0)
        rig = Rig(["pwm", {"fail_safe": 0}, [1]], relay(2, fail_safe=True), guard)
        assert rig.after(1)[1] != with_fan
        rig.set(0, 12.5)
        assert rig.after(1)[1] == with_fan
