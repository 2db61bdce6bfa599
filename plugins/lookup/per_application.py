"""`query('per_application', 'VARIABLE')`: the variable's value for each application, the first one first."""

from collections import ChainMap
from typing import Any

from ansible.plugins.lookup import LookupBase

from bulkhead.config.sources.ansible_scope import VARIABLES_OF, scope

DOCUMENTATION = """
    name: per_application
    short_description: Evaluates a variable for each application
    description:
      - With `only=NAME`, for that additional application alone.
"""


class LookupModule(LookupBase):
    def run(self, terms: list[str], variables: Any = None, *, only: str = "") -> list[Any]:
        (variable,) = terms
        names = [only] if only else ["", *self._templar.template(variables["additional_applications"])]
        variables_of = variables.get(VARIABLES_OF) or (lambda name: ChainMap(scope(name), variables))
        scopes = [variables_of(name) if name else variables for name in names]
        return [
            self._templar.copy_with_new_env(available_variables=own).template(own[variable]) for own in scopes
        ]
