"""``kv agent simulate heat NAME --node ADDRESS``: the example plant in real time, in December."""

import sys

from kvagents.energy.heat.simulated.agent import HouseAgent
from kvagents.energy.heat.simulated.house import House, home_entries, plant_of
from kvagents.energy.heat.simulated.winter import Winter
from kvagents.energy.times import DAY_S
from kvagents.framework.running.run import main

if __name__ == "__main__":
    plant = plant_of(home_entries())
    sys.exit(main(HouseAgent(plant, House(plant, Winter(1), 74 * DAY_S)), prog="kv agent simulate heat"))
