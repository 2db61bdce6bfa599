"""Tests of bulkhead/node/schema against PostgreSQL. The modules of application/ run in Django's Python."""
