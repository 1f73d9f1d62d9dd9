# Day-ahead prices and a forecast for the roof.
hosts:
  house:
    http:
      allow: [api.energy-charts.info, api.forecast.solar]
agents:
  http.house.prices:
    service: energy-charts
    market: DE-LU
    offset: 0.2
    dest: home.tariff.buy
  http.house.roof:
    service: forecast-solar
    place: [50.1, 8.7]
    tilt: 30
    azimuth: 180
    peak: 9800
    dest: home.forecast.pv
# $ kv wait home.tariff.buy
# $ kv http plot home.tariff.buy
# $ kv wait home.forecast.pv
# $ kv http plot home.forecast.pv
