"""Decodes the text files that users write."""

import json


def decode(content: bytes, errors: str = "strict") -> str:
    """Returns the text of UTF-8, with or without a BOM, or of the UTF-16 that PowerShell's `>` writes."""
    return content.decode(json.detect_encoding(content), errors)
