title: WAGO 750 couplers with their modules
kind: coupler
manual: WAGO-I/O-SYSTEM 750, fieldbus coupler 750-352 ETHERNET G3, Modbus register mapping
revision: Version 1.3.0
notes: >
  Select the installed channels with points, such as [input.1, input.2, output.1]. Channels are counted from the coupler, over all modules of
  a kind. Analogue values are raw; an entry below the device can scale them.
defaults: {interval: 0.5, gap: 0}
points:
  model: {register: 0x2012, interval: 3600}
  inputs: {register: 0x1025, interval: 3600}
  outputs: {register: 0x1024, interval: 3600}
repeat:
  - {count: 64, step: 1, points: {"input.{n}": {register: 0, register_type: discrete}}}
  - {count: 64, step: 1, points: {"output.{n}": {register: 0x200, register_type: coil, write: true}}}
  - {count: 16, step: 1, points: {"analogue.input.{n}": {register: 0, register_type: input}}}
  - {count: 16, step: 1, points: {"analogue.output.{n}": {register: 0x200, write: true, flash: false}}}
