"""Buckets for the databases' backups, and for uploads."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

from pydantic import Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.schema import Model, Port, form

BucketName = Annotated[
    str,
    form(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]", "a bucket's name: 3 to 63 lower-case letters, digits, . -"),
]
Region = Annotated[str, form(r"[A-Za-z0-9-]+", "a region such as eu-central-1")]
Endpoint = Annotated[
    str, form(r"[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?", "a host name or an IPv4 address, without https://")
]
Directory = Annotated[str, form(r"/[A-Za-z0-9._/-]*", "a path that starts with '/'")]
SecretName = Annotated[str, form(r"[A-Za-z_]\w*", "the name of a variable in the secrets file")]


DEFAULT_PATH = "/bulkhead"


@dataclass(frozen=True)
class BackupPaths:
    """The location of an environment's backups in its bucket."""

    path: str = DEFAULT_PATH
    stanza: str = ""  # pgBackRest's, if it is not the environment's name

    def below(self, *directories: str) -> str:
        """The prefix of the objects in a directory, with a final slash."""
        return "".join(f"{name}/" for name in (*self.path.split("/"), *directories) if name)


class BackupBucket(Model):
    """A bucket in S3 or an S3-compatible service."""

    bucket: BucketName = Field(description="Name of the bucket.", examples=["example-backups"])
    region: Region = Field(description="Region of the bucket.", examples=["eu-central-1"])
    endpoint: Endpoint | None = Field(None, description="Host of the service, if it is not AWS.")
    port: Port = Field(443, description="Port of the service. It must use HTTPS.")
    ca_file: Directory | None = Field(
        None, description="File on the databases with the service's CA, if Debian does not trust it."
    )
    path: Directory = Field(DEFAULT_PATH, description="Directory in the bucket.")
    key: SecretName | None = Field(
        None,
        description="Name of the secret that holds the access key. Without it, the hosts' instance role.",
    )
    secret: SecretName | None = Field(None, description="Name of the secret that holds the secret key.")

    @model_validator(mode="after")
    def _has_key_and_secret(self) -> BackupBucket:
        if (self.key is None) != (self.secret is None):
            raise PydanticCustomError("form", "must have both key and secret, or neither")
        return self

    @property
    def endpoint_url(self) -> str | None:
        port = "" if self.port == 443 else f":{self.port}"
        return f"https://{self.endpoint}{port}" if self.endpoint else None


class UploadsBucket(BackupBucket):
    """A bucket for the application's uploads."""

    ca_file: Directory | None = Field(
        None, description="File on the application's hosts with the service's CA, if boto3 does not trust it."
    )
    path: Directory = Field("/", description="Directory in the bucket.")

    def storage_options(self, keys: Sequence[str]) -> dict[str, object]:
        """The options of django-storages' S3Storage. `keys`: the access key and its secret, or none."""
        options: dict[str, object] = {
            "bucket_name": self.bucket,
            "region_name": self.region,
            "location": self.path.strip("/"),
            "signature_version": "s3v4",
            "file_overwrite": False,  # as on a disk: one user's upload must not replace another's
            **dict(zip(("access_key", "secret_key"), map(str, keys), strict=False)),
        }
        if self.endpoint:
            options |= {"endpoint_url": self.endpoint_url, "addressing_style": "path"}
        return options | ({"verify": self.ca_file} if self.ca_file else {})
