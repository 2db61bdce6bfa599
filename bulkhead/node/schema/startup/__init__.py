"""This directory is on the PYTHONPATH of the application's commands, so it has only one module."""
