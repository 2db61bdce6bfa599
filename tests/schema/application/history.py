"""The models that the migrations of a release of project.py result in.

history.py RELEASE...     probes these releases, given as directories, and prints the failures
"""

import runpy
import sys
from pathlib import Path

import django
from django.apps import apps
from django.db.migrations.state import ProjectState


def state_of(release):
    state = ProjectState()
    for file in sorted(Path(release).glob("app/shop/migrations/0*.py")):
        runpy.run_path(file)["Migration"](file.stem, "shop").mutate_state(state, preserve=False)
    return state


def define_models(release):
    """Registers them as a models.py does."""
    apps.models_ready = True  # a state's foreign keys require it
    for model in state_of(release).models.values():
        model.options["unique_together"] = list(model.options.get("unique_together", ()))
        model.render(apps)


if __name__ == "__main__":
    import probe

    django.setup()
    print(*probe.failures({Path(path).name: state_of(path).apps for path in sys.argv[1:]}), sep="\n")
