"""`bulkhead preview.up`, `preview.down` and `previews`. They take no lock: each slot has its own."""
