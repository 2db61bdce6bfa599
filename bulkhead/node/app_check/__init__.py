"""Judges the final values of a release's Django settings. The release's own Python runs this."""
