"""The description of an application: its models, defaults and settings."""
