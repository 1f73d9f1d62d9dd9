"""``/metrics`` offers the readings that a login may read, and Prometheus takes them."""

import json
import re
import shutil
import subprocess
from contextlib import closing, suppress
from datetime import UTC, datetime
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from types import SimpleNamespace
from urllib.parse import urlencode

import pytest

from kvagents.web.meter_totals import MeterTotals
from kvagents.web.reading_metrics import metrics_of_readings, readings_in
from kvnode.data.text.prometheus import render
from kvnode.model.device_model import find_devices
from kvnode.model.kinds import kinds
from kvnode.model.points import Points
from kvnode.testing.processes import free_port
from tests.agents.web.test_qualities import source, status
from tests.agents.web.users import Admin
from tests.house.test_outside import running
from tests.support.nodes import wait_for
from tests.unit.model.test_devices import P

pytestmark = pytest.mark.integration

ODD_NAME = 'Küche "alt" \\ {x="1"} 2'
HOUSE = {
    "home.bath.temp": (70.7, {"kind": "temperature", "unit": "°F"}),
    "home.meter.energy": (1500, {"kind": "energy", "unit": "Wh"}),
    "home.hall.window": (True, {"kind": "open"}),
    "home.hall.mode": ("eco", {"kind": "choice", "options": ["eco", "boost"]}),
    "home.hall.note": ("the key is under the mat", {"kind": "text"}),
    "home.pool.ph": (7.2, {"unit": "pH"}),
    "home.safe.temp": (13.57, {"kind": "temperature"}),
    "flat.temp": (24.68, {"kind": "temperature"}),
}
GRANTS = [[["home.#"], ["home.safe.#"], "read"], [["@.errors.#"], [], "read"]]


@pytest.fixture(scope="module")
def admin(node, web):
    web.write(status("a") | status("gone", "agent.bus.gone"))
    web.write({f"@.sources.{path}": source("a", **fields) for path, (_, fields) in HOUSE.items()})
    web.write({"@.sources.home.shed.temp": source("gone", kind="temperature"), "@.sources.home.new": source("a")})
    web.write({"@.about.home.bath.temp": {"name": ODD_NAME, "area": "Bath"}})
    web.write({path: value for path, (value, _) in HOUSE.items()} | {"home.shed.temp": 5})
    return Admin(node)


def scraped(web, login):
    answer = web.ask("GET", "/metrics", headers=login)
    assert answer.status == 200
    return answer.data.decode() if isinstance(answer.data, bytes) else answer.data


def test_readings_have_the_unit_of_their_kind_and_only_fresh_ones_a_sample(web, admin):
    text = scraped(web, admin.bearer("family", GRANTS))
    rows = re.findall(r'^kvnode_reading(\w*)\{path="home\.([\w.]+)".*,(\w+="[^"]*")\} (\S+)$', text, re.MULTILINE)
    assert {row for row in rows if row[0] not in ("_quality", "_timestamp_seconds")} == {
        ("_temperature_celsius", "bath.temp", 'unit="°C"', "21.5"),
        ("_energy_kwh_total", "meter.energy", 'unit="kWh"', "1.5"),
        ("_open", "hall.window", 'unit=""', "1"),
        ("_option", "hall.mode", 'option="eco"', "1"),
        ("_option", "hall.mode", 'option="boost"', "0"),
        ("", "pool.ph", 'unit="pH"', "7.2"),
    }
    qualities = {path: label for name, path, label, _ in rows if name == "_quality"}
    assert [qualities[path] for path in ("bath.temp", "shed.temp", "new")] == [
        f'quality="{quality}"' for quality in ("fresh", "lost", "missing")
    ]
    assert not re.search(r"safe|flat|the mat", text)


def test_a_monitor_that_may_only_read_errors_gets_no_reading(web, admin):
    assert web.ask("GET", "/metrics").status == 401
    text = scraped(web, admin.bearer("errors", GRANTS[1:]))
    assert "kvnode_ready 1" in text
    assert "kvnode_reading" not in text


def ask_prometheus(address, expression):
    with suppress(ConnectionError), closing(HTTPConnection(address)) as connection:
        connection.request("GET", f"/api/v1/query?{urlencode({'query': expression})}")
        with connection.getresponse() as answer:
            if answer.status == 200:
                return [(row["metric"], row["value"][1]) for row in json.load(answer)["data"]["result"]]
    return []  # it is still starting


def of_every_kind():
    points, now = Points(), datetime.now(UTC)
    for name in kinds():
        points.take(P(f"@.about.home.{name}"), {"kind": name})
    written = SimpleNamespace(value=1, time=now, author="", until=None, expired=False)
    values = dict.fromkeys(readings_in(points), written)
    return metrics_of_readings(points, find_devices(points), values, now, MeterTotals())


def test_every_kind_has_a_name_of_its_own():
    names = [metric.name for metric in of_every_kind()]
    assert len(set(names)) == len(names) == sum(kind.type != "event" for kind in kinds().values()) + 2


@pytest.mark.proof
@pytest.mark.needs("prometheus", "promtool")
def test_prometheus_scrapes_the_readings_with_the_configuration_of_the_manual(web, admin, tmp_path):
    checked = subprocess.run(["promtool", "check", "metrics"], input=render(of_every_kind()).encode(), check=False)
    assert checked.returncode == 0
    docs = Path(__file__).parents[3] / "docs"
    (config,) = re.findall(r"```yaml\n(.*?)```", (docs / "reference/metrics.md").read_text(), re.DOTALL)
    config = re.sub(r"targets: .*", f'targets: ["{web.host}"]', config).replace("scheme: https", "scrape_interval: 1s")
    (tmp_path / "prometheus.yml").write_text(config)
    shutil.copy(docs / "monitoring/kvnode.rules.yml", tmp_path)
    (tmp_path / "token.txt").write_text(admin.add("monitor", GRANTS) + "\n")
    address = f"127.0.0.1:{free_port()}"
    query = partial(ask_prometheus, address)
    files = (f"--config.file={tmp_path}/prometheus.yml", f"--storage.tsdb.path={tmp_path}/data")
    with running("prometheus", *files, f"--web.listen-address={address}"):
        temperatures = "max without (instance, job) (kvnode_reading_temperature_celsius)"
        labels = {"path": "home.bath.temp", "device": ODD_NAME, "room": "Bath", "unit": "°C"}
        wait_for(lambda: query(temperatures) == [(labels, "21.5")], "the first scrape")
        lost = query('max by (path) (kvnode_reading_quality{quality="lost"})')
        assert lost == [({"path": "home.shed.temp"}, "1")]
