"""Rolling deploys and rollbacks. Start reading at run.py, then node.py."""
