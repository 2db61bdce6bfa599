"""Keeps the database schema fit for two releases. It runs in the application's Python (ADR 55)."""
