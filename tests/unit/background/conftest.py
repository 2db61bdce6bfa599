import os

import pytest

from tests import loopback
from tests.unit.config.test_overlay import as_release


@pytest.fixture(scope="session")
def celery_python(tmp_path_factory):
    venv = tmp_path_factory.mktemp("celery")
    return as_release(loopback.virtualenv(venv, "examples/hello/requirements.txt"))


@pytest.fixture(scope="module")
def rabbitmq(tmp_path_factory):
    """Its port, its process, and a function that runs rabbitmqctl."""
    tmp_path = tmp_path_factory.mktemp("rabbitmq")
    with loopback.debian("rabbitmq-server", "erlang-base", "erlang-crypto") as (root, environment):
        port, epmd, erlang = loopback.free_port(), loopback.free_port(), root / "usr/lib/erlang"
        programs = next(root.glob("usr/lib/rabbitmq/lib/*/sbin"))
        launcher = erlang / "bin/erl"
        launcher.write_text(launcher.read_text().replace("/usr/lib/erlang", str(erlang)))
        environment |= {
            "HOME": str(tmp_path),
            "PATH": f"{erlang}/bin:{os.defpath}",
            "ERL_LIBS": "/usr/lib/erlang/lib",
            "ERL_EPMD_PORT": str(epmd),
            "ERL_FLAGS": "-start_epmd false +S 1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_NODENAME": "test@localhost",
            "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1",
            "RABBITMQ_NODE_PORT": str(port),
            "RABBITMQ_DIST_PORT": str(loopback.free_port()),
            **{
                f"RABBITMQ_{name}": str(tmp_path / name)
                for name in ("MNESIA_BASE", "LOG_BASE", "CONFIG_FILE", "ENABLED_PLUGINS_FILE")
            },
        }
        with (
            loopback.server(epmd, *erlang.glob("erts-*/bin/epmd"), "-address", "127.0.0.1", env=environment),
            loopback.server(port, programs / "rabbitmq-server", env=environment) as broker,
        ):
            yield (
                port,
                broker,
                lambda *command: loopback.run(programs / "rabbitmqctl", *command, env=environment),
            )
