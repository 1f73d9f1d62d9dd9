"""The energy bill of a house. The page, ``kv series energy`` and HTTP all show the result of :func:`.reader.read_bill`.

======== =============================================================================================
module   decides
======== =============================================================================================
settings the entry ``web.energy``: the owner's choice of meters, and the tariffs
tariff   the price at any time. The planner and the energy manager ask it too
meters   which points measure energy, and whether that is the grid's, the sun's, a battery's or a consumer's
sums     the energy, money and gaps of one series in each period. It runs in the series agent, next to the data
bill     what these add up to
reader   the reading of all that, with the rights of the user who asks
======== =============================================================================================
"""
