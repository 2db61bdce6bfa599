"""An additional application's variables, for Ansible's plugins."""

from ansible.template import trust_as_template

from bulkhead.config.applications import OVERLAY, SCOPE


def scope(name: str) -> dict[str, str]:
    """Templates that override the first application's variables, as in playbooks/tasks/application.yml."""
    return {SCOPE: name} | {key: trust_as_template(f"{{{{ '{key}' | in_scope }}}}") for key in OVERLAY}
