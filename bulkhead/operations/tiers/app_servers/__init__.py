"""Application servers: their pools and drains."""
