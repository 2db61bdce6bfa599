"""The permissions boundary of the hosts' roles. An administrator creates it; Bulkhead only reads it."""

from dataclasses import dataclass

from bulkhead.cluster.aws import permissions
from bulkhead.cluster.aws.api import Api
from bulkhead.errors import RefusedError


@dataclass(frozen=True)
class Boundary:
    arn: str = ""  # empty if there is none that Bulkhead can read
    problem: str = ""  # with what to do


def read(api: Api, place: permissions.Place) -> Boundary:
    """No problem stops a plan: an environment of an earlier version must be able to replace a host."""
    arn = place.arn(permissions.BOUNDARY)
    name = arn.rpartition("/")[2]
    try:
        response = api.known("iam", "get_policy", PolicyArn=arn)
    except RefusedError:
        return Boundary(
            problem=f"these credentials may not read the permissions boundary {name}. If their policy is "
            "from an earlier version, it can be used to administer the account. Have an administrator "
            "install the policies that `bulkhead cloud.policies` prints (docs/aws.md)."
        )
    hint = (
        '"permissions boundary" in the output of `bulkhead cloud.policies`, then run `bulkhead cloud.apply`.'
    )
    if response is None:
        return Boundary(
            problem=f"the IAM policy {name} does not exist, and operators need it to create or change roles. "
            f"Have an administrator create it from {hint}"
        )
    version = api.call(
        "iam", "get_policy_version", PolicyArn=arn, VersionId=response["Policy"]["DefaultVersionId"]
    )
    present = version["PolicyVersion"]["Document"]["Statement"]
    if any(statement not in list(present) for statement in permissions.boundary(place)["Statement"]):
        return Boundary(
            arn,
            f"the IAM policy {name} lacks statements that hosts need, so failovers or backups may be denied. "
            f"Have an administrator update it from {hint}",
        )
    return Boundary(arn)
