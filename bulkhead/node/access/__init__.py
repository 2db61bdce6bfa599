"""What restricted SSH keys may do on a host (ADR 58)."""
