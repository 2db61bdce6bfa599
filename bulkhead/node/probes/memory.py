"""Prints the memory limits and peaks of the applications as JSON, for role release."""

import json

from bulkhead.node.application.memory_use import memory_use


def main(_request: object) -> None:
    print(json.dumps(memory_use()))
