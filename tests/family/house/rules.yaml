rules:
  morning:
    when: home.wake_up
    do: {home.bedroom_blind.cover: 100, home.bedroom_lamp.light: true, home.bath_radiator.climate.setpoint: 22}
  stairs:
    while: home.hall_motion.occupancy
    do: {home.stairs_lamp: true}
    else: {home.stairs_lamp: false}
  airing:
    in: Bath
    while: window
    do: {setpoint: 12}
    else: {restore: setpoint}
  leave:
    when: home.leave_button
    do: {light in home: false, home.coffee_plug.switch: false, home.front_lock.lock: true}
  leak:
    level: safety
    while: home.cellar_leak
    do: {home.water_main: false}
    else: {home.water_main: false}
  leak_message:
    while: home.cellar_leak.moisture
    do: {event: {home.notify: Water in the cellar}}
  remote_on:
    when: home.living_remote.action_on
    do: {home.living_lamps.light: true}
  remote_off:
    when: home.living_remote.action_off
    do: {home.living_lamps.light: false}
  remote_dims:
    use: {released: home.living_remote.action_brightness_stop, level: home.sofa_lamp.light.brightness}
    when: home.living_remote.action_brightness_move_down
    repeat: 400 ms
    until: released or level <= 10
    do: {level: {expr: "max(level - 5, 10)"}}
