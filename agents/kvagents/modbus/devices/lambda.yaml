title: Lambda heat pumps
kind: heat pump
manual: Modbus-Beschreibung und Protokoll
revision: February 2025
notes: >
  One client at a time. Write the solar surplus to surplus. The heat pump needs it refreshed,
  so the agent repeats it. A value of -300 degrees means that there is no sensor.
defaults: {type: s16, missing: [-32768, -30000, -3000], gap: 5, write_function: 16}
points:
  outside.temperature: {register: 2, scale: 0.1, kind: temperature}
  outside.temperature.hour: {register: 3, scale: 0.1, kind: temperature}
  surplus: {register: 102, kind: power, write: true, repeat: 30}
  error: {register: 1001, kind: count}
  flow.temperature: {register: 1004, scale: 0.01, kind: temperature}
  return.temperature: {register: 1005, scale: 0.01, kind: temperature}
  source.temperature: {register: 1007, scale: 0.01, kind: temperature}
  power: {register: 1012, kind: power}
