"""The tables of the benchmarks: medians, ratios within a round; and the file that keeps the samples."""

from __future__ import annotations

from pathlib import Path

from bench import report
from bench.compare import Results, load_results
from bench.stages import ROWS
from kvnode.cli.benchmark.timing import Sample

LATENCY = next(row for row in ROWS if row.name == "put-1")
RATE = next(row for row in ROWS if row.name == "put-64")


def results(**rounds: list[dict[str, float]]) -> Results:
    """Of each system a measure and its value, for each round."""
    count = max(map(len, rounds.values()))
    made = Results({"machine": "of a test"})
    for number in range(count):
        one = {
            system.replace("_", "-"): {
                measure.replace("_", "-"): Sample(value, 10, {"client": 5.0, "a": 7.0})
                for measure, value in values[number].items()
            }
            for system, values in rounds.items()
            if number < len(values)
        }
        made.rounds.append(one)
    return made


def test_a_ratio_is_taken_within_each_round_and_says_how_many_times_better() -> None:
    found = results(
        kvnode=[{"put_1": 1.0}, {"put_1": 10.0}, {"put_1": 2.0}],
        redis_always=[{"put_1": 2.0}, {"put_1": 20.0}, {"put_1": 2.0}],
    )
    assert report.ratio(found, LATENCY, "kvnode", "redis-always") == 2.0


def test_where_more_is_better_so_is_a_higher_value() -> None:
    found = results(kvnode=[{"put_64": 900.0}], etcd=[{"put_64": 300.0}])
    assert report.ratio(found, RATE, "kvnode", "etcd") == 3.0


def test_a_round_in_which_one_of_the_two_failed_counts_for_nothing() -> None:
    found = results(kvnode=[{"put_64": 900.0}, {"put_64": 100.0}], etcd=[{"put_64": 300.0}])
    assert report.ratio(found, RATE, "kvnode", "etcd") == 3.0
    assert report.ratio(found, RATE, "kvnode", "nats") is None


def test_values_tell_the_median_the_range_and_how_many_times_as_good_kvnode_is() -> None:
    found = results(kvnode=[{"put_64": 900.0}, {"put_64": 100.0}], etcd=[{"put_64": 300.0}, {"put_64": 50.0}])
    lines = report.values(found, ["kvnode", "etcd"]).splitlines()
    assert lines[0] == "| measure | kvnode | etcd |"
    assert lines[2:] == ["| puts, 64 in flight per s | 500 (100 to 900) | 175 (50 to 300), 2.5x |"]


def test_cpu_time_of_the_client_and_of_each_server() -> None:
    found = results(kvnode=[{"put_64": 1.0}])
    assert report.cpu(found, ["kvnode"]).splitlines()[2:] == ["| puts, 64 in flight | 5 + 7 = 12 |"]


def test_results_are_read_back_as_they_were_written(tmp_path: Path) -> None:
    found = results(kvnode=[{"put_64": 1.0}])
    found.failures.append("etcd, cut: it did not start")
    found.save(tmp_path / "results.json")
    assert load_results(tmp_path / "results.json") == found
