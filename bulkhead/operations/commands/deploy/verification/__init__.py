"""Verifies a release while it is rolled out: by real traffic, by a smoke test, and from outside."""
