"""Twelve simulated months under each tariff."""

import pytest

from bench.energy import savings, total


@pytest.mark.proof
@pytest.mark.timeout(7200)
def test_plans_save_as_much_as_the_manual_says():
    months = savings()
    year = total(months)
    assert year.share(year.weather) >= 0.74
    assert year.share(year.offline) >= 0.65
    assert all(
        month.perfect <= cost <= month.own_use + 0.5 for month in months for cost in (month.weather, month.offline)
    )
