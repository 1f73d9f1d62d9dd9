"""The house's own IPv4 address, which follows the lead."""
