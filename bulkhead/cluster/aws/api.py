"""Calls to AWS: time limits, retries, pages, and readable errors."""

import re
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import (
    BotoCoreError,
    ClientError,
    ConnectionError,
    CredentialRetrievalError,
    HTTPClientError,
    LoginError,
    NoCredentialsError,
    PartialCredentialsError,
    ProfileNotFound,
    SSOError,
    TokenRetrievalError,
)

from bulkhead.errors import Error, FailedError, RefusedError, SettingsError
from bulkhead.node.waiting import poll_until

CONNECT_SECONDS, READ_SECONDS = 5, 30
# Throttled calls and server errors are retried after a random part of 1, 2, 4 ... 20 s.
TRIES = 10
POLL_SECONDS = 2.0
# AWS is eventually consistent, and an instance takes minutes to terminate.
SETTLE_SECONDS = 300.0

_EXPIRED = {"ExpiredToken", "ExpiredTokenException", "RequestExpired"}
_INVALID = {
    "AuthFailure",
    "InvalidAccessKeyId",
    "InvalidClientTokenId",
    "SignatureDoesNotMatch",
    "UnrecognizedClientException",
}
FORBIDDEN = {"AccessDenied", "AccessDeniedException", "UnauthorizedOperation", "UnauthorizedAccess"}
_LIMITS = {
    "VcpuLimitExceeded": "Request an increase in Service Quotas: Running On-Demand instances.",
    "InstanceLimitExceeded": "Request an increase in Service Quotas.",
    "VpcLimitExceeded": "Request an increase in Service Quotas: VPCs per Region.",
    "AddressLimitExceeded": "Request an increase in Service Quotas: EC2-VPC Elastic IPs.",
    "InsufficientInstanceCapacity": "AWS has no capacity for this type. Retry later, or use another.",
    "Unsupported": "The zone may not offer this instance type. Use another type, or set `zones`.",
    "InvalidIPAddress.InUse": "Find the address under Network Interfaces in the EC2 console. If a new "
    "Network Load Balancer took it, delete that one. Then run: bulkhead cloud.apply",
    "OptInRequired": "Enable the region in the account first.",
}
# Errors about a resource that was created a moment ago.
_UNKNOWN = re.compile(r"NotFound$|^NoSuch(Entity|Bucket$|LifecycleConfiguration)|^404$")
_BUSY = {"DependencyViolation", "IncorrectState", "InvalidIPAddress.InUse", "ResourceInUse", "VolumeInUse"}
_CREDENTIALS = (
    "Log in, for example with `aws sso login`, or set AWS_PROFILE. "
    "`aws sts get-caller-identity` shows who you are."
)
# Many services reject the checksums that boto3 adds by default.
_OTHER_S3 = Config(
    s3={"addressing_style": "path"},
    request_checksum_calculation="when_required",
    response_checksum_validation="when_required",
)
LONGEST_REASON = 300  # a refusal ends with an encoded message of a kilobyte


class Api:
    """Clients for one region. Threads can share it."""

    def __init__(self, region: str, url: str | None = None) -> None:
        """`url`: that of another provider's S3 service."""
        self.region, self._url = region, url
        self._clients: dict[str, Any] = {}
        self._client_lock = threading.Lock()

    def call(self, service: str, method: str, **arguments: Any) -> Any:
        """One call. Raises an Error."""
        try:
            return self.raw(service, method, **arguments)
        except ClientError as error:
            raise explained(error, service, method) from error

    def known(self, service: str, method: str, **arguments: Any) -> Any:
        """The response to a call about one resource, or None if it does not exist."""
        try:
            return self.raw(service, method, **arguments)
        except ClientError as error:
            if _UNKNOWN.search(code_of(error)):
                return None
            raise explained(error, service, method) from error

    def settled(self, service: str, method: str, **arguments: Any) -> Any:
        """A call about a resource that was just created or removed. Retries until AWS is consistent."""
        response = self._with_retries(_is_unsettled, service, method, arguments)
        if isinstance(response, ClientError):
            raise explained(response, service, method) from response
        return response

    def remove(self, service: str, method: str, **arguments: Any) -> None:
        """A call that removes something, once nothing uses it any more. It may be gone already."""
        response = self._with_retries(lambda error: code_of(error) in _BUSY, service, method, arguments)
        if isinstance(response, ClientError) and not _UNKNOWN.search(code_of(response)):
            raise explained(response, service, method) from response

    def _with_retries(
        self,
        is_transient: Callable[[ClientError], bool],
        service: str,
        method: str,
        arguments: Mapping[str, Any],
    ) -> Any:
        """The response, or the last error. Retries transient errors for some minutes."""

        def attempt() -> Any:
            try:
                return self.raw(service, method, **arguments)
            except ClientError as error:
                return error

        return poll_until(
            attempt,
            lambda last: not (isinstance(last, ClientError) and is_transient(last)),
            seconds=SETTLE_SECONDS,
            poll_seconds=POLL_SECONDS,
        )

    def pages(self, service: str, method: str, key: str, **arguments: Any) -> Iterator[Any]:
        """The items below `key` of all pages."""
        try:
            paginator = self._client(service).get_paginator(method)
            for page in paginator.paginate(**arguments):
                yield from page[key]
        except ClientError as error:
            raise explained(error, service, method) from error
        except BotoCoreError as error:
            raise _unconnected(error) from error

    def raw(self, service: str, method: str, **arguments: Any) -> Any:
        """A call whose ClientError the caller reads."""
        try:
            return getattr(self._client(service), method)(**arguments)
        except BotoCoreError as error:
            raise _unconnected(error) from error

    def _client(self, service: str) -> Any:
        with self._client_lock:  # boto3's session is not thread-safe
            if service not in self._clients:
                config = Config(
                    connect_timeout=CONNECT_SECONDS,
                    read_timeout=READ_SECONDS,
                    retries={"mode": "standard", "total_max_attempts": TRIES},
                    max_pool_connections=16,
                )
                config = config.merge(_OTHER_S3) if self._url else config
                try:
                    self._clients[service] = boto3.client(
                        service, region_name=self.region, endpoint_url=self._url, config=config
                    )
                except BotoCoreError as error:
                    raise _unconnected(error) from error
            return self._clients[service]


def code_of(error: ClientError) -> str:
    return str(error.response.get("Error", {}).get("Code", ""))


def code_behind(error: Error) -> str:
    """AWS's code for an error that `Api` raised; empty if AWS did not respond."""
    return code_of(error.__cause__) if isinstance(error.__cause__, ClientError) else ""


def _is_unsettled(error: ClientError) -> bool:
    code, profile = code_of(error), "Invalid IAM Instance Profile" in str(error)
    return profile or code in _BUSY or _UNKNOWN.search(code) is not None


def explained(error: ClientError, service: str, method: str) -> Error:
    """A readable error with a hint."""
    code = code_of(error)
    reason = str(error.response.get("Error", {}).get("Message", "")).partition("Encoded authorization")[0]
    reason = reason.strip()[:LONGEST_REASON]
    if code in _EXPIRED:
        return SettingsError("The AWS credentials have expired.", hint=_CREDENTIALS)
    if code in _INVALID:
        return SettingsError(f"AWS rejects the credentials ({code}: {reason})", hint=_CREDENTIALS)
    if code in FORBIDDEN:
        return RefusedError(
            f"The AWS credentials lack the permission for {method} ({service}): {reason}",
            hint="`bulkhead cloud.policies` prints the policy that the operator needs.",
        )
    if (code, service) == ("OperationNotPermitted", "elbv2"):
        return FailedError(
            f"AWS refused {method} ({service}): {code}: {reason}",
            hint="Ask AWS Support to allow load balancers in this account, or set `addresses: elastic` in "
            "cloud.yml. Then run: bulkhead cloud.apply",
        )
    hint = _LIMITS.get(code, "Fix the cause, then run the command again: it continues where it stopped.")
    return FailedError(f"AWS refused {method} ({service}): {code}: {reason}", hint=hint)


def _unconnected(error: BotoCoreError) -> Error:
    if isinstance(error, NoCredentialsError | PartialCredentialsError | ProfileNotFound):
        return SettingsError(f"There are no AWS credentials: {error}.", hint=_CREDENTIALS)
    if isinstance(error, SSOError | CredentialRetrievalError | LoginError | TokenRetrievalError):
        return SettingsError(f"The AWS credentials cannot be used: {error}", hint=_CREDENTIALS)
    if isinstance(error, ConnectionError | HTTPClientError):
        return FailedError(
            f"AWS does not respond: {error}", hint="Check the connection, then run the command again."
        )
    return SettingsError(f"The AWS settings are not valid: {error}", hint="Correct ~/.aws/config.")
