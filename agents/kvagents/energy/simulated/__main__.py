"""``python -m kvagents.energy.simulated NAME --node ADDRESS``: the simulated home in real time."""

import sys
import time

from kvagents.energy.simulated.agent import PlantAgent
from kvagents.energy.simulated.plant import Plant
from kvagents.energy.simulated.scenario import Scenario
from kvagents.energy.times import DAY_S
from kvagents.framework.running.run import main

if __name__ == "__main__":
    sys.exit(main(PlantAgent(Plant(Scenario(1, days=4, start=time.time() // DAY_S * DAY_S)))))
