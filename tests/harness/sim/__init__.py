"""A deterministic simulator of whole clusters: real replicas, simulated disks, networks, clocks and clients.

A seed determines the whole run: the simulator controls time (an event heap), every random choice and every fault. At
the end it heals all faults, waits until the cluster is idle, and checks the replication laws with a checker that shares
no merge code with the core. See ``python -m tests.harness.sim --help``.

The shape follows FoundationDB's simulation and TigerBeetle's VOPR: the production state machine under a simulated
world, marks on rare branches, a seed to replay, and a schedule of faults that is plain data so that it can be shrunk.
"""

from .generate import Config, generate
from .plan import Plan, PlanError, SimStep, parse
from .run import SimReport, run, run_plan
from .shrink import shrink

__all__ = ["Config", "Plan", "PlanError", "SimReport", "SimStep", "generate", "parse", "run", "run_plan", "shrink"]
