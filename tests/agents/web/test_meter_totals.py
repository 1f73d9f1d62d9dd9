"""Prometheus takes any decrease of a counter for a reset, so a meter's zeros and dips must not reach it."""

import json
import re
from pathlib import Path as FilePath

import pytest

from kvagents.web.meter_totals import FILE, MeterTotals
from kvnode.core.path import Path
from kvnode.testing.processes import free_port
from tests.agents.web.server import WebProcess
from tests.agents.web.test_prometheus import ask_prometheus, scraped
from tests.house.test_outside import running
from tests.support.meters import STORIES
from tests.support.nodes import wait_for

pytestmark = pytest.mark.integration


def report(web, path, reading, kind="energy"):
    """Write a reading, and return its metric's name and sample, or None if it has none."""
    web.write({f"@.about.{path}": {"kind": kind}, path: reading})
    wait_for(lambda: f'path="{path}"' in scraped(web, {}), "the description")
    sample = re.search(rf'^kvnode_reading_({kind}\w*){{path="{path}".*}} (\S+)$', scraped(web, {}), re.MULTILINE)
    return sample and (sample[1], float(sample[2]))


def test_a_total_falls_only_when_the_meter_has_started_again(web):
    samples = [report(web, "home.grid", reading) for reading in (14_000, 13_999.9, 0, 13_999.9, 14_000.2, 3)]
    assert [sample and sample[1] for sample in samples] == [14_000, 14_000, None, 14_000, 14_000.2, 3]


def test_a_number_of_things_is_a_gauge(web):
    samples = [report(web, "home.windows", reading, "count") for reading in (20, 19, 0)]
    assert samples == [("count_items", 20), ("count_items", 19), ("count_items", 0)]
    assert "# TYPE kvnode_reading_count_items gauge" in scraped(web, {})


@pytest.mark.slow
@pytest.mark.parametrize("is_killed", [False, True])
def test_a_dip_stays_hidden_across_a_restart(node, tmp_path, is_killed):
    path = f"home.restarted_{is_killed}"
    (tmp_path / FILE).write_text("[damaged")
    with WebProcess(node.address, "--data", str(tmp_path), folder=tmp_path) as web:
        report(web, path, 14_000)
        if is_killed:
            report(web, path, 13_999.9)
            web.process.kill()
    with WebProcess(node.address, "--data", str(tmp_path), folder=tmp_path) as web:
        assert report(web, path, 13_999.9) == ("energy_kwh_total", 14_000)


@pytest.mark.proof
@pytest.mark.needs("prometheus")
def test_prometheus_adds_up_what_the_meters_have_counted(web, tmp_path):
    job = {"job_name": "kvnode", "scrape_interval": "1s", "static_configs": [{"targets": [web.host]}]}
    (tmp_path / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
    address = f"127.0.0.1:{free_port()}"

    def by_story(expression):
        return {labels["path"].removeprefix("lab."): float(n) for labels, n in ask_prometheus(address, expression)}

    web.write({f"@.about.lab.{name}": {"kind": story.kind} for name, story in STORIES.items()})
    files = (f"--config.file={tmp_path}/prometheus.yml", f"--storage.tsdb.path={tmp_path}/data")
    with running("prometheus", *files, f"--web.listen-address={address}"):
        for step in range(3):
            readings = {f"lab.{name}": story.readings[: step + 1][-1] for name, story in STORIES.items()}
            web.write(readings | {"lab.step": step, "@.about.lab.step": {"kind": "power"}})
            wait_for(lambda step=step: by_story("kvnode_reading_power_watts") == {"step": step}, "a scrape")
        meters = 'kvnode_reading_energy_kwh_total{path=~"lab.*"}[1h]'
        assert by_story(f"resets({meters})") == {"lifetime": 0, "session": 1, "new_meter": 1, "dip": 0}
        gains = by_story(f"increase({meters})")
        assert by_story('kvnode_reading_count_items{path=~"lab.*"}') == {"open_windows": 0}
    for name, gain in gains.items():  # it extrapolates by up to one interval at each end
        assert 0.99 * STORIES[name].gain < gain < 3 * STORIES[name].gain


@pytest.mark.anyio
async def test_saved_totals_are_read():
    totals = MeterTotals(FilePath(__file__).parent / "saved")
    await totals.load()
    assert totals.export(Path.parse("home.grid"), 13_999.9) == 14_000
