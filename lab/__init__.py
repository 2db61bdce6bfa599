"""Programs for the lab only. A production cluster needs none of them."""
