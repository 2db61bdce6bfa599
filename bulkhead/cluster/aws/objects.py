"""Files in a bucket."""

from pathlib import Path

from boto3.exceptions import Boto3Error
from botocore.exceptions import ClientError

from bulkhead.cluster.aws.api import Api, explained
from bulkhead.errors import FailedError


class Objects:
    def __init__(self, bucket: str, region: str, url: str | None = None) -> None:
        self._bucket, self._api = bucket, Api(region, url)

    def has(self, name: str) -> bool:
        return self._api.known("s3", "head_object", Bucket=self._bucket, Key=name) is not None

    def get(self, name: str, file: Path) -> None:
        """Replaces the file once the download is complete."""
        part = file.with_name(f".{file.name}.part")
        try:
            self._api.raw("s3", "download_file", Bucket=self._bucket, Key=name, Filename=str(part))
            part.replace(file)
        except ClientError as error:
            raise explained(error, "s3", "get_object") from error
        finally:
            part.unlink(missing_ok=True)

    def put(self, file: Path, name: str) -> None:
        try:
            self._api.raw("s3", "upload_file", Bucket=self._bucket, Key=name, Filename=str(file))
        except Boto3Error as error:
            raise FailedError(
                f"{file.name} could not be stored in the bucket {self._bucket}: {error}",
                hint="`bulkhead cloud.policies` prints the permissions that the operator needs.",
            ) from error
