"""The hosts and network of a cloud environment: plan, apply, replace, destroy."""
