"""The restart and patch commands. Each is a plan for the rolling runner."""
