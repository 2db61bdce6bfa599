"""Django's storage for a bucket. Files in the cluster's object store get URLs on the site's own domain."""

import mimetypes
import os
from typing import Any

from boto3.s3.transfer import TransferConfig
from django.utils.encoding import filepath_to_uri
from storages.backends.s3 import S3Storage


class Storage(S3Storage):
    transfer_config = TransferConfig(use_threads=False)  # each thread would hold 8 MB of a large file

    def get_object_parameters(self, name: str) -> dict[str, Any]:
        """As on a disk, the name decides a file's type. The sender's own claim does not count."""
        kind, compression = mimetypes.guess_type(name)
        kind = kind if kind and not compression else "application/octet-stream"
        return {"ContentType": kind, **super().get_object_parameters(name)}

    def url(self, name: str, *args: Any, **kwargs: Any) -> str:
        prefix = os.environ.get("UPLOADS_URL")
        if prefix and not self.querystring_auth:
            return prefix + filepath_to_uri(self._normalize_name(name or ""))
        url = super().url(name, *args, **kwargs)
        return url.replace(f"{self.endpoint_url}/{self.bucket_name}/", prefix, 1) if prefix else url
