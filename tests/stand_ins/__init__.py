"""Three stand-in hosts on this machine, which the real converge, strategy, plugins and probe manage."""
