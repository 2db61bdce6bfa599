"""Builds a release from source. Start reading at run.py."""
