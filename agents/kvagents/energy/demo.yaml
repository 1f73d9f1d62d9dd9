# The house of kv demo --energy.
hosts:
  cellar:
    modbus.inverter: {}
    schedule.home: {}
    ems.home: {}
agents:
  modbus.inverter: {host: "127.0.0.1:21502", device: sunspec-hybrid, dest: home, src: home, turn: home.battery.turn}
  schedule.home: {place: [50.1, 8.7], buy: home.tariff.buy, sell: home.tariff.sell, clearness: home.forecast.clearness}
  ems.home: {dest: home.energy, zone: Europe/Berlin}
  ems.home.grid: {type: grid, at: home.grid, import_max: 17000, feed_max: 10000}
  ems.home.roof: {type: pv, at: home.pv, peak: 10000}
  ems.home.battery: {type: battery, at: home.battery, capacity: 10, inverter_max: 10000}
values:  # the simulator writes these
  home.tariff.buy: {}
  home.tariff.sell: {}
  home.forecast.clearness: {}
