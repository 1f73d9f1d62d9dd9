# A garage door with a light barrier, and a lamp. The board prints the truth as lines of "truth NAME VALUE".
# The door reverses while the file "obstacle" exists in the working folder.
esphome:
  name: garage
  friendly_name: Garage
  area: Garage
  compile_process_limit: 2
  build_flags: ["-O0"]
host:
api: {reboot_timeout: 0s}
globals:
  - {id: percent, type: int, initial_value: "0"}
  - {id: direction, type: int, initial_value: "0"}
cover:
  - platform: template
    id: door
    name: Door
    device_class: garage
    has_position: true
    lambda: return id(percent) / 100.0f;
    open_action: [lambda: id(direction) = 1;]
    close_action: [lambda: id(direction) = -1;]
    stop_action: [lambda: id(direction) = 0;]
    position_action: [lambda: "id(direction) = pos * 100 > id(percent) ? 1 : -1;"]
output:
  - platform: template
    id: relay
    type: binary
    write_action: [lambda: 'printf("truth lamp %d\n", state); fflush(stdout);']
light:
  - {platform: binary, name: Lamp, output: relay, restore_mode: ALWAYS_OFF}
interval:
  - interval: 300ms
    then:
      - lambda: |-
          if (id(direction) < 0 && id(percent) <= 40) {
            if (FILE *obstacle = fopen("obstacle", "r")) {
              fclose(obstacle);
              id(direction) = 1;
              printf("truth reversed 1\n");
            }
          }
          int next = id(percent) + 20 * id(direction);
          if (next < 0 || next > 100)
            id(direction) = 0;
          else
            id(percent) = next;
          auto operation = id(direction) > 0   ? COVER_OPERATION_OPENING
                           : id(direction) < 0 ? COVER_OPERATION_CLOSING
                                               : COVER_OPERATION_IDLE;
          if (operation != COVER_OPERATION_IDLE || operation != id(door).current_operation) {
            printf("truth door %d\n", id(percent));
            fflush(stdout);
            id(door).position = id(percent) / 100.0f;
            id(door).current_operation = operation;
            id(door).publish_state();
          }
