"""Buckets for backups and releases. AWS creates them private and encrypted; Bulkhead adds versioning."""

from collections.abc import Iterable
from typing import Any

from bulkhead.cluster.aws.kinds import Account, Resource
from bulkhead.cluster.cloud_model import Part
from bulkhead.errors import RefusedError

WITHOUT_LOCATION = "us-east-1"  # the only region that must not be named
RULE = "bulkhead-deleted-versions"  # Bulkhead's lifecycle rule; the bucket may have others
VERSIONING, DAYS = "versioning", "days of deleted versions"
INCOMPLETE_UPLOAD_DAYS = 7


def bucket_part(name: str, days: int) -> Part:
    if not days:
        return Part(Bucket.name, name)
    shown = f"keeps deleted versions for {days} {'day' if days == 1 else 'days'}"
    return Part(Bucket.name, name, {VERSIONING: True, DAYS: days}, shown=shown)


class Bucket:
    name = "bucket"

    def find(self, account: Account) -> dict[str, Resource]:
        return {
            name: self._describe(account, name)
            for name in account.cloud.buckets
            if account.api.known("s3", "head_bucket", Bucket=name)
        }

    def _describe(self, account: Account, name: str) -> Resource:
        if not account.cloud.deleted_versions_days:
            return Resource(name)
        try:
            status = _versioning(account, name)
            rules = _lifecycle(account, name)["Rules"]
        except RefusedError:  # the policy of an older version, which must still be able to replace a host
            return Resource(
                name,
                unmanaged="these credentials may not read its versioning, so deletions may be final. "
                "Attach the policy that `bulkhead cloud.policies` prints, then run `bulkhead cloud.apply`.",
            )
        own = next((rule for rule in rules if rule.get("ID") == RULE), None)
        # Buckets have no tag of their creator. An expiry could delete versions that their owner keeps.
        if status and own is None:
            return Resource(
                name,
                unmanaged=f"someone else set its versioning ({status.lower()}), so Bulkhead leaves that and "
                "the expiry of versions alone. `deleted_versions_days: 0` in cloud.yml hides this note.",
            )
        expiry = own.get("NoncurrentVersionExpiration", {}) if own and own["Status"] == "Enabled" else {}
        return Resource(name, {VERSIONING: status == "Enabled", DAYS: expiry.get("NoncurrentDays")})

    def create(self, account: Account, part: Part) -> Resource:
        region = account.api.region
        place = {} if region == WITHOUT_LOCATION else {"LocationConstraint": region}
        account.api.call(
            "s3",
            "create_bucket",
            Bucket=part.name,
            **({"CreateBucketConfiguration": place} if place else {}),
        )
        return Resource(part.name)

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        """The rule comes first: after an interruption, it shows that the versioning is Bulkhead's."""
        lifecycle = _lifecycle(account, part.name)
        others = [rule for rule in lifecycle.pop("Rules") if rule.get("ID") != RULE]
        own = {
            "ID": RULE,
            "Status": "Enabled",
            "Filter": {"Prefix": ""},
            "NoncurrentVersionExpiration": {"NoncurrentDays": part.settings[DAYS]},
            "Expiration": {"ExpiredObjectDeleteMarker": True},
            "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": INCOMPLETE_UPLOAD_DAYS},
        }
        account.api.settled(
            "s3",
            "put_bucket_lifecycle_configuration",
            Bucket=part.name,
            LifecycleConfiguration={"Rules": [*others, own]},
            **lifecycle,
        )
        if _versioning(account, part.name) != "Enabled":
            account.api.settled(
                "s3", "put_bucket_versioning", Bucket=part.name, VersioningConfiguration={"Status": "Enabled"}
            )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        raise NotImplementedError("buckets stay")


def _versioning(account: Account, name: str) -> str:
    """Enabled, Suspended, or empty if the bucket never had versioning."""
    return str(account.api.call("s3", "get_bucket_versioning", Bucket=name).get("Status", ""))


def _lifecycle(account: Account, name: str) -> dict[str, Any]:
    """The bucket's lifecycle configuration, which AWS only replaces as a whole."""
    response = account.api.known("s3", "get_bucket_lifecycle_configuration", Bucket=name) or {}
    return {"Rules": [], **{key: value for key, value in response.items() if key != "ResponseMetadata"}}
