"""``kv agent simulate ems NAME --node ADDRESS``: the simulated home in real time."""

import sys

from kvagents.energy.simulated.agent import PlantAgent
from kvagents.energy.simulated.cars import SimulatedCar
from kvagents.energy.simulated.plant import Plant
from kvagents.energy.simulated.scenario import Scenario
from kvagents.energy.times import DAY_S
from kvagents.framework.running.run import main
from kvnode.data.clock import SYSTEM

if __name__ == "__main__":
    plant = Plant(Scenario(1, days=4, start=SYSTEM.wall() // DAY_S * DAY_S))
    plant.cars["car"] = SimulatedCar()  # it stays plugged in, so that there is always something to try
    sys.exit(main(PlantAgent(plant), prog="kv agent simulate ems"))
