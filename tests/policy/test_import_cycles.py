"""No module of Bulkhead imports itself through others. `lint-imports` checks only the layers."""

import grimp
import pytest


@pytest.mark.parametrize(
    ("packages", "with_types"), [("bulkhead", False), (("bulkhead.config", "bulkhead.status"), True)]
)
def test_modules_have_no_import_cycle(packages, with_types) -> None:
    # Imports inside functions count.
    graph = grimp.build_graph("bulkhead", exclude_type_checking_imports=not with_types, cache_dir=None)
    cyclic = {
        module: sorted(both)
        for module in graph.modules
        if module.startswith(packages)
        and (both := graph.find_upstream_modules(module) & graph.find_downstream_modules(module))
    }
    assert cyclic == {}
