"""The process and its machine: logs, files, prompts, entry points and waiting."""
