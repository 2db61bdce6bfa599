"""The first boot of a host in AWS: it publishes its public key. The metadata service is a local fake."""

import datetime
import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import boto3
import pytest
import yaml
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from bulkhead.cluster.aws import first_boot, permissions
from bulkhead.cluster.aws.api import Api
from bulkhead.cluster.aws.kinds import Account
from bulkhead.config.cloud import Cloud
from bulkhead.config.places import FILES
from bulkhead.node import aws_first_boot as program
from tests.aws_emulator import Emulator
from tests.aws_iam import ACCOUNT, Principal
from tests.unit.cloud.test_cloud_config import CLOUD

ROUTES = "Iface\tDestination\tGateway\nens5\t0000140A\t0\nens5\t00000000\t0100140A\n"
METADATA = {
    "meta-data/instance-id": "i-0123456789abcdef0",
    "meta-data/iam/security-credentials/": "bulkhead-shop-databases",
    "meta-data/iam/security-credentials/bulkhead-shop-databases": json.dumps(
        {"AccessKeyId": "ASIAEXAMPLE", "SecretAccessKey": "example", "Token": "session"}
    ),
    "meta-data/services/domain": "amazonaws.com",
}


class Metadata(BaseHTTPRequestHandler):
    """Responds like IMDSv2: only with a token."""

    def do_PUT(self) -> None:
        self._respond("a-token" if "X-aws-ec2-metadata-token-ttl-seconds" in self.headers else "")

    def do_GET(self) -> None:
        known = self.headers.get("X-aws-ec2-metadata-token") == "a-token"
        self._respond(METADATA.get(self.path.removeprefix("/latest/"), "") if known else "")

    def _respond(self, text: str) -> None:
        self.send_response(200 if text else 401)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_: object) -> None: ...


@pytest.fixture
def aws(emulator: Emulator, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Emulator]:
    place = permissions.Place("aws", "eu-central-1", ACCOUNT, "shop")
    emulator.principals["ASIAEXAMPLE"] = Principal(
        [permissions.host(place, "databases", ())], permissions.boundary(place)
    )
    metadata = ThreadingHTTPServer(("127.0.0.1", 0), Metadata)
    threading.Thread(target=metadata.serve_forever, daemon=True).start()
    (tmp_path / "key.pub").write_text("ssh-ed25519 AAAAkey root@db1\n")
    (tmp_path / "route").write_text(ROUTES)
    monkeypatch.setattr(program, "METADATA", f"http://127.0.0.1:{metadata.server_port}")
    monkeypatch.setattr(program, "HOST_KEY", tmp_path / "key.pub")
    monkeypatch.setattr(program, "ROUTES", tmp_path / "route")
    monkeypatch.setattr(program, "POLL_SECONDS", 0.01)
    yield emulator
    metadata.shutdown()


def test_a_host_publishes_its_public_key_once(aws: Emulator, tmp_path: Path) -> None:
    aws.errors["ssm:PutParameter"] = ["AccessDeniedException"]  # its role is new
    program.main([json.dumps({"environment": "shop", "region": "eu-central-1", "disk": "", "data": {}})])
    (tmp_path / "key.pub").write_text("ssh-ed25519 AAAAother root@db1\n")
    program.publish("shop", "eu-central-1")
    ssm = boto3.client("ssm", region_name="eu-central-1")
    (parameter,) = ssm.get_parameters_by_path(Path="/bulkhead/shop/host-keys")["Parameters"]
    assert parameter["Name"].endswith("/i-0123456789abcdef0")
    assert parameter["Value"] == "ssh-ed25519 AAAAkey ens5"


def test_the_signature_is_that_of_boto3() -> None:
    now = datetime.datetime(2026, 11, 23, 4, 12, 9, tzinfo=datetime.UTC)
    credentials = {"AccessKeyId": "ASIAEXAMPLE", "SecretAccessKey": "example", "Token": "session"}
    headers = program.signed(b"{}", "eu-central-1", "ssm.eu-central-1.amazonaws.com", credentials, now)
    request = AWSRequest("POST", "https://ssm.eu-central-1.amazonaws.com/", data=b"{}")
    for name in ("content-type", "x-amz-date", "x-amz-security-token", "x-amz-target"):
        request.headers[name] = headers[name]
    request.context["timestamp"] = headers["x-amz-date"]
    signer = SigV4Auth(Credentials("ASIAEXAMPLE", "example", "session"), "ssm", "eu-central-1")
    text = signer.string_to_sign(request, signer.canonical_request(request))
    assert headers["authorization"].endswith(f"Signature={signer.signature(text, request)}")


def test_user_data_has_no_secret_and_fits() -> None:
    account = Account(Api("eu-central-1"), "shop", Cloud.model_validate(CLOUD))
    text = first_boot.user_data(account, "db1", "databases", "vol-0123")
    assert len(text) < 16384
    config = yaml.safe_load(text.removeprefix("#cloud-config\n"))
    assert [user["name"] for user in config["users"]] == ["bulkhead"]
    assert json.loads(config["runcmd"][0][2])["disk"] == "vol-0123"


def settings_of(group: str) -> str:
    account = Account(Api("eu-central-1"), "shop", Cloud.model_validate(CLOUD))
    return str(yaml.safe_load(first_boot.user_data(account, "host1", group, "vol-0123"))["runcmd"][0][2])


def test_filers_disk_is_not_formatted() -> None:
    assert json.loads(settings_of("filers"))["disk"] == ""


@pytest.mark.parametrize("group", first_boot.DATA)
def test_services_require_their_data_mounts(
    group: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(program, "UNITS", tmp_path)
    for step in ("mount", "publish"):
        monkeypatch.setattr(program, step, lambda *_: None)
    program.main([settings_of(group)])
    drop_ins = {file.parent.name: file.read_text() for file in tmp_path.glob("*.service.d/*.conf")}
    assert set(drop_ins.values()) == {
        f"[Unit]\nRequiresMountsFor={path}\n" for path in first_boot.DATA[group]
    }
    tasks = "".join(file.read_text() for file in FILES.glob("roles/*/tasks/*.yml"))
    assert [name for name in drop_ins if f"/etc/systemd/system/{name}" not in tasks] == []
