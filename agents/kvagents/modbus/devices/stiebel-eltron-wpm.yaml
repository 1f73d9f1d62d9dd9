title: Stiebel Eltron and Tecalor heat pumps with a WPM, through the ISG
kind: heat pump
manual: ISG Modbus TCP/IP software documentation
revision: as pystiebeleltron uses it, 2026
notes: >
  The ISG needs its Modbus extension. For sg_ready, enable SG Ready in the ISG and choose Modbus as its input.
defaults: {register_type: input, type: s16, missing: -32768, interval: 30}
points:
  outside.temperature: {register: 506, scale: 0.1, kind: temperature}
  flow.temperature: {register: 514, scale: 0.1, kind: temperature}
  return.temperature: {register: 515, scale: 0.1, kind: temperature}
  buffer.temperature: {register: 517, scale: 0.1, kind: temperature}
  pressure: {register: 519, scale: 0.01, kind: pressure}
  water.temperature: {register: 521, scale: 0.1, kind: temperature}
  source.temperature: {register: 535, scale: 0.1, kind: temperature}
  fault: {register: 2503, expr: value != 0, kind: problem}
  room.target: {register: 1501, register_type: holding, scale: 0.1, kind: setpoint, min: 5, max: 30, write: true, flash: true}
  water.target: {register: 1509, register_type: holding, scale: 0.1, kind: temperature, min: 10, max: 60, write: true, flash: true}
  sg_ready:
    register: 4001
    register_type: holding
    kind: choice
    table: {1: blocked, 2: normal, 3: boost}
    write: only
    writes:
      - {register: 4001, expr: 1 if value == 3 else 0}
      - {register: 4002, expr: 1 if value == 1 else 0}
