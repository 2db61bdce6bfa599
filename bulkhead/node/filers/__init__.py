"""A pair of filers that replicate one volume with DRBD. adr/0052 has the protocol."""
