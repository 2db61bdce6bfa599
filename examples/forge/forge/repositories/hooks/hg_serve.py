"""Runs `hg serve --stdio` with settings given as JSON: `hg_serve.py DIRECTORY SETTINGS`.

hg rejects any other option with that command. A configuration file is unsafe: if it were missing, hg would
silently run without the hooks.
"""

import json
import sys

from mercurial import dispatch
from mercurial import ui as uimod

directory, settings = sys.argv[1], json.loads(sys.argv[2])
dispatch.initstdio()
request = dispatch.request([b"-R", directory.encode(), b"serve", b"--stdio"])
request.ui = uimod.ui.load()
for name, value in settings.items():
    section, _, key = name.partition(".")
    request.ui.setconfig(section.encode(), key.encode(), value.encode(), b"forge")
sys.exit(dispatch.dispatch(request))
