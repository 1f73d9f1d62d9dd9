"""Stands in for ESPHome's deep_sleep, which does not build for the host. The API then says that the board sleeps."""

import esphome.codegen as cg
import esphome.config_validation as cv

CONFIG_SCHEMA = cv.Schema({})


async def to_code(config):
    cg.add_define("USE_DEEP_SLEEP")
