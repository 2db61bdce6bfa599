"""What application servers and worker hosts share: they run releases."""
