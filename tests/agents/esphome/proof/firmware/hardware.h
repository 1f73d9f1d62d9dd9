// Gives each process a MAC address of its own. The linker puts this in the place of esphome::get_mac_address_raw.
#pragma once
#include <cstdint>
#include <cstdio>
#include <cstdlib>

extern "C" void __wrap__ZN7esphome19get_mac_address_rawEPh(uint8_t *mac) {
  for (int i = 0; i < 6; i++)
    sscanf(getenv("BOARD_MAC") + 2 * i, "%2hhx", mac + i);
}
