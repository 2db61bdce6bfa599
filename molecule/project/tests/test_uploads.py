"""Uploads move from a volume to a bucket, with the steps of docs/files.md."""

from functools import partial
from urllib.request import HTTPSHandler, ProxyHandler, build_opener

import yaml

from bulkhead.status.outside import client_context
from tests.bucket import PORT, bucket_variables, serving_bucket
from tests.lab_operator import STATE, bulkhead, on
from tests.scenario import converge

BUCKET = "journal-uploads"


def test_uploads_move_to_a_bucket(inventory, outside) -> None:
    address = inventory.host("db1").node_address
    file = STATE / "inventory/group_vars/all/uploads.yml"
    browser = build_opener(ProxyHandler({}), HTTPSHandler(context=client_context(inventory)))
    with serving_bucket(BUCKET, address, partial(on, "db1")):
        file.write_text(yaml.safe_dump(bucket_variables("uploads_s3", BUCKET, address)))
        assert "django-storages" in bulkhead("deploy", "--yes", "--bake", "0")
        result = converge("project")
        assert result.returncode == 0, result.stdout[-4000:]

        # All have the same file name, and both servers get some.
        bodies = [f"upload {number}".encode() for number in range(4)]
        urls = [outside.ask("POST", "/upload", body=body).body.decode() for body in bodies]
        for url, body in zip(urls, bodies, strict=True):
            assert url.startswith(f"https://{address}:{PORT}/{BUCKET}/note")
            assert "X-Amz-Signature=" in url
            with browser.open(url, timeout=15) as response:
                assert response.read() == body
