"""The tables of the benchmarks: medians, ratios within a round; and the file that keeps the samples."""

from __future__ import annotations

from pathlib import Path

from bench import report
from bench.compare import Results, load_results
from kvnode.cli.benchmark.timing import Sample


def results(**rounds: list[dict[str, float]]) -> Results:
    """Of each system a measure and its value, for each round."""
    count = max(map(len, rounds.values()))
    made = Results({"machine": "of a test"})
    for number in range(count):
        one = {
            system.replace("_", "-"): {
                measure.replace("_", "-"): Sample(value, 10, {"client": 5.0, "a": 7.0, "b": 1.0, "c": 2.0})
                for measure, value in values[number].items()
            }
            for system, values in rounds.items()
            if number < len(values)
        }
        made.rounds.append(one)
    return made


def test_a_ratio_is_taken_within_each_round() -> None:
    found = results(
        kvnode=[{"put_1": 1.0}, {"put_1": 10.0}, {"put_1": 2.0}],
        etcd=[{"put_1": 2.0}, {"put_1": 20.0}, {"put_1": 2.0}],
    )
    lines = report.ratios(found, ["kvnode", "etcd"]).splitlines()
    assert lines[0] == "| kvnode divided by | etcd |"
    assert lines[2:] == ["| one put at a time, p50, ms | 0.50 (0.50 to 1.00) |"]


def test_a_round_in_which_one_of_the_two_failed_counts_for_nothing() -> None:
    found = results(kvnode=[{"put_64": 900.0}, {"put_64": 100.0}], etcd=[{"put_64": 300.0}])
    lines = report.ratios(found, ["kvnode", "etcd", "nats"]).splitlines()
    assert lines[2:] == ["| puts, 64 in flight per s | 3.00 | - |"]


def test_values_show_the_median_and_the_range() -> None:
    found = results(kvnode=[{"put_64": 900.0}, {"put_64": 100.0}], etcd=[{"put_64": 300.0}, {"put_64": 50.0}])
    lines = report.values(found, ["kvnode", "etcd"]).splitlines()
    assert lines[0] == "| measure | kvnode | etcd |"
    assert lines[2:] == ["| puts, 64 in flight per s | 500 (100 to 900) | 175 (50 to 300) |"]


def test_cpu_time_has_one_number_in_each_cell() -> None:
    found = results(kvnode=[{"put_64": 1.0}])
    assert report.cpu(found, ["kvnode"]).splitlines()[2:] == [
        "| puts, 64 in flight: client | 5 |",
        "| puts, 64 in flight: first node | 7 |",
        "| puts, 64 in flight: other nodes | 3 |",
    ]


def test_results_are_read_back_as_they_were_written(tmp_path: Path) -> None:
    found = results(kvnode=[{"put_64": 1.0}])
    found.failures.append("etcd, cut: it did not start")
    found.save(tmp_path / "results.json")
    assert load_results(tmp_path / "results.json") == found


def test_many_rounds_show_the_quartiles_of_the_ratios() -> None:
    rounds = results(kvnode=[{"batch": float(rate)} for rate in range(1, 10)], etcd=[{"batch": 10.0}] * 9)
    assert "| 0.50 (0.10 to 0.90; middle half 0.30 to 0.70) |" in report.ratios(rounds, ["kvnode", "etcd"])


def test_writes_that_wait_for_a_peer_get_ratios_of_their_own() -> None:
    systems = {"kvnode": [{"batch": 4.0}], "kvnode-peer": [{"batch": 3.0}], "etcd": [{"batch": 2.0}]}
    head, _, row = report.tables(results(**systems), list(systems)).split("\n\n")[2].splitlines()
    assert head == "| kvnode-peer divided by | kvnode | etcd |"
    assert row.endswith("| 0.75 | 1.50 |")
