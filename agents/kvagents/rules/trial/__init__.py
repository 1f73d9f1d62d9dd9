"""Rules in a trial: they run, reach no device, and are compared with what the old controller does."""
