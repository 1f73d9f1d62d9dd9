# A home with PV and a battery. schedule plans two days against hourly prices,
# and ems follows the plan.
agents:
  schedule.home:
    place: [50.1, 8.7]
    buy: home.tariff.buy
    sell: home.tariff.sell
    clearness: home.forecast.clearness
  ems.home:
    dest: home.energy
    zone: Europe/Berlin
  ems.home.grid:
    type: grid
    at: home.grid
    import_max: 17000
    feed_max: 10000
  ems.home.roof:
    type: pv
    at: home.pv
    peak: 10000
  ems.home.battery:
    type: battery
    at: home.battery
    capacity: 10
    inverter_max: 10000
values:  # the simulator writes these
  home.grid.power: {}
  home.pv.power: {}
  home.battery.power: {}
  home.tariff.buy: {}
  home.tariff.sell: {}
  home.forecast.clearness: {}
# $ kv agent simulate ems home &
# $ kv wait home.energy.plan
# $ kv ems plan home
# $ kv ems mode home charge
# $ kv wait home.battery.power --equals=-5000
# $ kv ems why home
