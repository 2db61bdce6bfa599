"""Logs in to the database with the settings in the file of the argument. A timeout is a failure too."""

import sys

from bulkhead.node.databases.login import require_database


def main(_request: object) -> None:
    require_database(sys.argv[1])
