"""An additional application's variables, for Ansible's plugins."""

from ansible.template import trust_as_template

from bulkhead.config.applications import OVERLAY, SCOPE

# In preflight: a function that returns the variables of an application, some of them evaluated.
VARIABLES_OF = "__variables_of"


def scope(name: str) -> dict[str, str]:
    """Templates that override the first application's variables, as in playbooks/tasks/application.yml."""
    return {SCOPE: name} | {key: trust_as_template(f"{{{{ '{key}' | in_scope }}}}") for key in OVERLAY}
