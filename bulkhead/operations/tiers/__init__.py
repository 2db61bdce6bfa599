"""What each tier can do: leave service and return, report its health, and change its members.

catalog.py registers them.
"""
