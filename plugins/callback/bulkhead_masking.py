"""Limits Ansible's masking of secrets in every playbook, with any strategy."""

from ansible.plugins.callback import CallbackBase

from bulkhead.config.sources.secret_masking import limit_masking

DOCUMENTATION = """
    name: bulkhead_masking
    type: aggregate
    short_description: Masks only what can be a secret
    description:
      - Tasks that handle secrets have no_log, so masking is a second safeguard.
"""


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "bulkhead_masking"

    def __init__(self) -> None:
        super().__init__()
        limit_masking()
