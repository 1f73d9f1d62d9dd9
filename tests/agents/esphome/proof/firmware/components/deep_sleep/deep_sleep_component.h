#pragma once

namespace esphome::deep_sleep {
inline bool global_has_deep_sleep = true;
}
