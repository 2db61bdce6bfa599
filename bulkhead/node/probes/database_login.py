"""Logs in to the database with the settings in the file of the argument. A timeout is a failure too."""

import sys

from bulkhead.node.application.service_environment import read as read_environment
from bulkhead.node.databases.login import log_in

NOT_CONVERGED = 66  # exit code on a host without the application's settings, or without the client


def main(_request: object) -> None:
    try:
        sys.exit(log_in(read_environment(sys.argv[1])))
    except (FileNotFoundError, ImportError):
        sys.exit(NOT_CONVERGED)
    except OSError as error:
        sys.exit(str(error))
