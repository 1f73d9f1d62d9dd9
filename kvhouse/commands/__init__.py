"""The commands of ``kv`` that work on a whole house. They import what they need when they run."""
