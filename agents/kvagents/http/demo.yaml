# The house of kv demo --http.
hosts:
  attic:
    http.web: {allow: "127.0.0.1:8080"}
agents:
  http.web.prices: {service: energy-charts, url: "http://127.0.0.1:8080", market: DE-LU, offset: 0.2, dest: home.tariff.buy}
  http.web.roof:
    {service: forecast-solar, url: "http://127.0.0.1:8080", place: [50.1, 8.7], tilt: 30, azimuth: 180, peak: 9800, dest: home.forecast.pv}
