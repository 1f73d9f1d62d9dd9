# The same board after new firmware: it has other entities and another unit, and it sleeps.
packages: [!include common.yaml]
external_components: [{source: components}]
deep_sleep:
sensor:
  - {platform: template, name: Temperature, device_class: temperature, unit_of_measurement: "°C", accuracy_decimals: 1,
     lambda: return 18.5;, update_interval: 1s}
  - {platform: template, name: Battery, device_class: battery, unit_of_measurement: "%", accuracy_decimals: 0,
     lambda: return 87;, update_interval: 1s}
switch:
  - {platform: template, name: Relay, optimistic: true}
button:
  - platform: template
    name: Sleep
    on_press:
      - delay: 100ms
      - lambda: |-  # as a real board says goodbye; the test wakes it by starting it again
          App.run_safe_shutdown_hooks();
          App.teardown_components(5000);
          _Exit(0);
