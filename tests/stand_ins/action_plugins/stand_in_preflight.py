"""bulkhead_preflight without the rules for a cluster's inventory: it only digests the plays' inputs."""

import runpy

from bulkhead.config.places import FILES
from bulkhead.preflight import check

check.check = lambda _cluster: []


class ActionModule(runpy.run_path(str(FILES / "plugins/action/bulkhead_preflight.py"))["ActionModule"]):
    pass
