"""Values and their meaning, shared by nodes, clients and agents.

The model of a point and the entries below ``@`` are at the top. The rest is in the packages ``text``, ``checking``,
``system`` and ``importing``.

Plug-ins and other programs should need only these modules:

=========== ====================================================================
module      contents
=========== ====================================================================
points      ``Points``, ``Point``: what a value is, and where its commands go
quality     ``Verdict``, ``judge``: how far a value can be trusted
outcomes    ``Outcome``, ``Result``: what became of a command
devices     ``devices_of``: the points that belong together
sources     ``Source``, ``Quality``: the declaration of a point
kinds       ``kind``, ``kinds``, ``device_types``: the catalogue
units       ``conversion`` between units
errors      ``ErrorRecord``, ``Severity``
=========== ====================================================================
"""
