"""Programs without a launcher, which only the controller starts. main() gets the JSON of standard input."""
