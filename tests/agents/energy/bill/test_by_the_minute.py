"""Random houses, whose bills are also worked out minute by minute, from what has really happened in them.

The calculation here shares no code with the product. It knows where a counter was reset or replaced, whereas the
product sees only the readings.
"""

import random
from calendar import monthrange
from collections import Counter, defaultdict
from datetime import UTC, date, datetime, time, timedelta
from zoneinfo import ZoneInfo

import pytest

pytestmark = [pytest.mark.anyio, pytest.mark.slow]

MINUTE = timedelta(minutes=1)
DAYS = 12
SEASONS = [
    ("Europe/Berlin", date(2025, 3, 24), 23),
    ("Europe/Berlin", date(2025, 10, 23), 25),
    ("America/New_York", date(2025, 10, 27), 25),
    ("Australia/Lord_Howe", date(2025, 9, 28), 23.5),
    ("Asia/Kathmandu", date(2024, 12, 25), 24),
]
"""Each with the hours of its most unusual day."""


class House:
    def __init__(self, seed, zone, first):
        self.random = random.Random(seed)
        self.zone = zone
        self.first = first
        start, end = (datetime.combine(first + timedelta(days), time(), zone).astimezone(UTC) for days in (0, DAYS))
        self.minutes = [start + number * MINUTE for number in range((end - start) // MINUTE)]
        self.end = end
        self.second_tariff = first + timedelta(self.random.randrange(2, 5))
        self.third_tariff = first + timedelta(self.random.randrange(8, 11))
        self.exchange = [round(self.random.uniform(-50, 400), 2) for _ in range(len(self.minutes) // 15)]

    def tariffs(self):
        night = {"from": "22:30", "to": "6:15", "price": 0.2149}
        weekend = {"days": "sat-sun", "price": 0.2501}
        return [
            {"price": 0.3249, "feed_in": 0.082, "monthly_fee": 12.4},
            {"since": str(self.second_tariff), "price": 0.35, "rates": [weekend, night], "monthly_fee": 15},
            {"since": str(self.third_tariff), "price": "home.exchange.now", "feed_in": 0.06},
        ]

    def prices(self, number):
        """The price of import and of feed-in in a minute, and the monthly fee."""
        local = self.minutes[number].astimezone(self.zone)
        if local.date() >= self.third_tariff:
            return self.exchange[number // 15] / 1000, 0.06, 15
        if local.date() < self.second_tariff:
            return 0.3249, 0.082, 12.4
        if local.time() >= time(22, 30) or local.time() < time(6, 15):
            return 0.2149, 0.082, 15
        return (0.2501 if local.weekday() >= 5 else 0.35), 0.082, 15

    def power(self, low, high):
        """The watts in each minute, with some gaps."""
        watts = []
        while len(watts) < len(self.minutes):
            level = None if self.random.random() < 0.01 else self.random.randint(low, high)
            watts += [level] * self.random.randint(1, 50)
        return watts[: len(self.minutes)]

    def changes(self, values):
        points = {
            at: value for at, value, old in zip(self.minutes, values, ["", *values], strict=False) if value != old
        }
        return points | {self.end: None}

    def counter(self):
        """Readings on each quarter hour, and the Wh that a bill can know of in each minute."""
        quarters = len(self.minutes) // 15
        reset, replaced, outage = self.random.sample(range(50, quarters - 50, 50), 3)
        total, unread = 9_000_000, 0
        readings, known = {self.minutes[0]: total}, []
        for quarter in range(quarters):
            used = self.random.randint(20, 500)
            total = {reset: used, replaced: 4_000_000}.get(quarter, total + used)
            unread += 0 if quarter == replaced else used
            is_read = not outage <= quarter < outage + 9
            readings[self.minutes[0] + 15 * (quarter + 1) * MINUTE] = total if is_read else None
            is_covered = readings[self.minutes[15 * quarter]] is not None
            known += [(unread / 15 if is_read else 0, is_covered)] * 15
            unread = 0 if is_read else unread
        return readings, known


def one_way(watts, sign):
    return [(max(sign * (level or 0), 0) / 60, level is not None) for level in watts]


@pytest.mark.parametrize("seed", range(10))
async def test_a_bill_equals_the_sum_of_its_minutes(records, seed):
    name, first, unusual_hours = SEASONS[seed % len(SEASONS)]
    house = House(seed, ZoneInfo(name), first)
    grid, sun, battery = house.power(-4000, 5000), house.power(0, 6000), house.power(-2000, 2000)
    readings, washer = house.counter()
    truth = {"import": one_way(grid, 1), "feed_in": one_way(grid, -1), "production": one_way(sun, 1)}
    truth |= {"discharge": one_way(battery, 1), "charge": one_way(battery, -1), "washer": washer}
    series = {
        "home.grid.power": ("W", house.changes(grid)),
        "home.pv.power": ("kW", house.changes([level and level / 1000 for level in sun])),
        "home.battery.power": ("W", house.changes(battery)),
        "home.washer.energy": ("Wh", readings),
        "home.exchange.now": ("EUR/MWh", dict(zip(house.minutes[::15], house.exchange, strict=True))),
    }
    if seed >= len(SEASONS):
        for flow, path in (("import", "home.grid.energy"), ("feed_in", "home.grid.exported")):
            readings, truth[flow] = house.counter()
            series[path] = "Wh", readings
    for path, (unit, points) in series.items():
        await records.declare(path, unit)
        await records.insert(path, unit, points)
    await records.kv.set("web.energy", {"tariffs": house.tariffs()})

    dates = [minute.astimezone(house.zone).date() for minute in house.minutes]
    lengths = Counter(dates)
    assert unusual_hours * 60 in lengths.values()
    expected = defaultdict(Counter)
    for number, day in enumerate(dates):
        buy, sell, fee = house.prices(number)
        sums = expected[day]
        sums["fee"] += fee / monthrange(day.year, day.month)[1] / lengths[day]
        for flow, minutes in truth.items():
            wh, is_covered = minutes[number]
            sums[flow, "kwh"] += wh / 1000
            sums[flow, "money"] += wh / 1000 * (sell if flow == "feed_in" else buy)
            sums[flow, "missing_s"] += 0 if is_covered else 60

    period = f"{first}..{first + timedelta(DAYS - 1)}"
    for by, form in (("day", "%Y-%m-%d"), ("week", "%G-W%V"), ("month", "%Y-%m")):
        bill = await records.bill(period, by, house.zone)
        assert [row.period for row in bill.rows] == list(dict.fromkeys(day.strftime(form) for day in expected))
        for row in bill.rows:
            check(row, [sums for day, sums in expected.items() if day.strftime(form) == row.period])
        check(bill.total, expected.values())
    check((await records.bill(period, "hour", house.zone)).total, expected.values())


def check(row, days):
    def total(*key):
        return sum(sums[key if len(key) > 1 else key[0]] for sums in days)

    def near(number):
        return pytest.approx(number, abs=1e-5)

    amounts = {**row.flows, "washer": row.consumers["home.washer.energy"]}
    for flow in ("import", "feed_in", "production", "charge", "discharge", "washer"):
        assert (flow, amounts[flow].kwh) == (flow, near(total(flow, "kwh"))), row.period
        assert (flow, amounts[flow].missing_s) == (flow, total(flow, "missing_s")), row.period
    for flow in ("import", "feed_in", "washer"):
        assert (flow, amounts[flow].money) == (flow, near(total(flow, "money"))), row.period
    came = sum(total(flow, "kwh") for flow in ("import", "production", "discharge"))
    used = came - total("feed_in", "kwh") - total("charge", "kwh")
    assert row.flows["consumption"].kwh == near(used)
    assert row.flows["unexplained"].kwh == near(used - total("washer", "kwh"))
    assert row.fee == near(total("fee"))
    assert row.balance == near(total("import", "money") + total("fee") - total("feed_in", "money"))
