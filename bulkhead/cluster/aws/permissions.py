"""Every AWS permission that Bulkhead uses, and the calls that need it. The policies come from this table."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from bulkhead.cluster.aws.kinds import ENVIRONMENT_TAG
from bulkhead.config import volume_backups
from bulkhead.config.backups import BackupPaths
from bulkhead.node.load_balancers.cloud_aws import PERMISSIONS

KEYS = "host-keys"  # parameters below /bulkhead/ENVIRONMENT/


@dataclass(frozen=True)
class Right:
    """An IAM action of the operator.

    `makes`: resource types that it may only create with the environment's tag. `uses`: types that must have
    that tag already. `on`: other resources. Without any, AWS cannot restrict the action.
    """

    action: str
    makes: tuple[str, ...] = ()
    uses: tuple[str, ...] = ()
    on: tuple[str, ...] = ()
    calls: tuple[str, ...] = ()  # the calls that need it, if it is not named like its only one
    condition: tuple[tuple[str, str, str], ...] = ()


def _read(service: str, *names: str) -> tuple[Right, ...]:
    return tuple(Right(f"{service}:{name}") for name in names)


def _iam(kind: str) -> tuple[str, ...]:
    """Those of the region, and those of versions whose paths had no region (roles.py)."""
    path = f"arn:{{partition}}:iam::*:{kind}/bulkhead/{{environment}}"
    return f"{path}/{{region}}/*", f"{path}/bulkhead-*"


_ROLE, _PROFILE = _iam("role"), _iam("instance-profile")
# An administrator creates this policy. Operators can only write to roles that it limits.
BOUNDARY = "arn:{partition}:iam::{account}:policy/bulkhead-{environment}-{region}-boundary"
_BOUNDED = (("StringEquals", "iam:PermissionsBoundary", BOUNDARY),)
# Load balancers, listeners and target groups. Their names can be rewritten, so only the tag limits them.
_ELB = "elasticloadbalancing"
_ELB_ARN = "arn:{partition}:elasticloadbalancing:{region}:*:*"
_ELB_CALLS = ("CreateLoadBalancer", "CreateTargetGroup", "CreateListener")
_PARAMETERS = ("arn:{partition}:ssm:{region}:{account}:parameter/bulkhead/{environment}/*",)
_BACKUPS, _RELEASES = "arn:{partition}:s3:::{backups}", "arn:{partition}:s3:::{releases}"
_TAGGED_CALLS = (
    *("CreateVpc", "CreateInternetGateway", "CreateRouteTable", "CreateSubnet", "CreateSecurityGroup"),
    *("CreateVolume", "AllocateAddress", "RunInstances"),
)

OPERATOR = (
    *_read(
        "ec2",
        *("DescribeVpcs", "DescribeInternetGateways", "DescribeRouteTables", "DescribeSubnets"),
        *("DescribeSecurityGroups", "DescribeVolumes", "DescribeAddresses", "DescribeInstances"),
        *("DescribeImages", "DescribeInstanceTypes", "DescribeInstanceTypeOfferings"),
        "DescribeAvailabilityZones",
    ),
    Right(
        "elasticloadbalancing:Describe*",
        calls=tuple(
            f"{_ELB}:Describe{name}"
            for name in (
                "LoadBalancers",
                "LoadBalancerAttributes",
                "Listeners",
                "TargetGroups",
                "TargetHealth",
            )
        ),
    ),
    *_read("iam", "ListRoles", "ListInstanceProfiles"),
    Right("ec2:CreateVpc", makes=("vpc",)),
    Right("ec2:CreateInternetGateway", makes=("internet-gateway",)),
    Right("ec2:AttachInternetGateway", uses=("internet-gateway", "vpc")),
    Right("ec2:CreateRouteTable", makes=("route-table",), uses=("vpc",)),
    Right("ec2:CreateRoute", uses=("route-table",)),
    Right("ec2:CreateSubnet", makes=("subnet",), uses=("vpc",)),
    Right("ec2:AssociateRouteTable", uses=("route-table", "subnet")),
    Right("ec2:CreateSecurityGroup", makes=("security-group",), uses=("vpc",)),
    Right("ec2:AuthorizeSecurityGroupIngress", uses=("security-group",)),
    Right("ec2:RevokeSecurityGroupIngress", uses=("security-group",)),
    Right("ec2:CreateVolume", makes=("volume",)),
    Right("ec2:AllocateAddress", makes=("elastic-ip",)),
    Right(
        "ec2:RunInstances",
        makes=("instance", "volume", "network-interface"),
        uses=("subnet", "security-group"),
        on=("arn:{partition}:ec2:{region}::image/*",),
        # The account's own images can contain credentials.
        condition=(("StringNotEquals", "ec2:Owner", "{account}"),),
    ),
    Right("ec2:ModifyInstanceAttribute", uses=("instance",)),
    Right("ec2:AttachVolume", uses=("instance", "volume")),
    Right(
        "ec2:CreateTags",
        on=("arn:{partition}:ec2:{region}:{account}:*/*",),
        calls=tuple(f"ec2:{call}" for call in _TAGGED_CALLS),
        condition=(("StringEquals", "ec2:CreateAction", ",".join(_TAGGED_CALLS)),),
    ),
    Right("iam:GetPolicy", on=(BOUNDARY,)),
    Right("iam:GetPolicyVersion", on=(BOUNDARY,)),
    Right("iam:CreateRole", on=_ROLE, condition=_BOUNDED),
    Right("iam:PutRolePermissionsBoundary", on=_ROLE, condition=_BOUNDED),
    Right("iam:PutRolePolicy", on=_ROLE, condition=_BOUNDED),
    Right("iam:TagRole", on=_ROLE, calls=("iam:CreateRole",)),
    Right("iam:GetRolePolicy", on=_ROLE),
    Right("iam:GetRole", on=_ROLE),
    Right("iam:CreateInstanceProfile", on=_PROFILE),
    Right("iam:TagInstanceProfile", on=_PROFILE, calls=("iam:CreateInstanceProfile",)),
    Right("iam:AddRoleToInstanceProfile", on=_PROFILE),
    Right(
        "iam:PassRole",
        on=_ROLE,
        calls=("ec2:RunInstances", "iam:AddRoleToInstanceProfile"),
        condition=(("StringEquals", "iam:PassedToService", "ec2.amazonaws.com"),),
    ),
    Right("s3:CreateBucket", on=(_BACKUPS, _RELEASES)),
    Right("s3:ListBucket", on=(_BACKUPS, _RELEASES), calls=("s3:HeadBucket",)),
    Right("s3:GetBucketVersioning", on=(_BACKUPS, _RELEASES)),
    Right("s3:PutBucketVersioning", on=(_BACKUPS, _RELEASES)),
    Right(
        "s3:GetLifecycleConfiguration",
        on=(_BACKUPS, _RELEASES),
        calls=("s3:GetBucketLifecycleConfiguration",),
    ),
    Right(
        "s3:PutLifecycleConfiguration",
        on=(_BACKUPS, _RELEASES),
        calls=("s3:PutBucketLifecycleConfiguration",),
    ),
    # `deploy` shares releases.
    Right("s3:GetObject", on=(f"{_RELEASES}/*",), calls=("s3:GetObject", "s3:HeadObject")),
    Right("s3:PutObject", on=(f"{_RELEASES}/*",)),
    Right("elasticloadbalancing:CreateLoadBalancer", makes=(_ELB,)),
    Right("elasticloadbalancing:CreateTargetGroup", makes=(_ELB,)),
    Right("elasticloadbalancing:CreateListener", uses=(_ELB,)),
    Right("elasticloadbalancing:ModifyLoadBalancerAttributes", uses=(_ELB,)),
    Right("elasticloadbalancing:RegisterTargets", uses=(_ELB,)),
    Right("elasticloadbalancing:DeregisterTargets", uses=(_ELB,)),
    Right(
        "elasticloadbalancing:AddTags",
        on=(_ELB_ARN,),
        calls=tuple(f"{_ELB}:{call}" for call in _ELB_CALLS),
        condition=(("StringEquals", "elasticloadbalancing:CreateAction", ",".join(_ELB_CALLS)),),
    ),
    Right("ec2:DescribeAccountAttributes", calls=("elasticloadbalancing:CreateLoadBalancer",)),
    Right(
        "iam:CreateServiceLinkedRole",
        on=("arn:{partition}:iam::{account}:role/aws-service-role/elasticloadbalancing.amazonaws.com/*",),
        calls=("elasticloadbalancing:CreateLoadBalancer",),
    ),
    Right("ssm:GetParametersByPath", on=_PARAMETERS),
)
# For `cloud.replace`, `cloud.destroy` and `cloud.apply --remove`.
REMOVAL = (
    Right("ec2:TerminateInstances", uses=("instance",)),
    Right("ec2:ReleaseAddress", uses=("elastic-ip",)),
    Right("ec2:DeleteSecurityGroup", uses=("security-group",)),
    Right("ec2:DeleteSubnet", uses=("subnet",)),
    Right("ec2:DeleteRouteTable", uses=("route-table",)),
    Right("ec2:DetachInternetGateway", uses=("internet-gateway", "vpc")),
    Right("ec2:DeleteInternetGateway", uses=("internet-gateway",)),
    Right("ec2:DeleteVpc", uses=("vpc",)),
    Right("elasticloadbalancing:DeleteLoadBalancer", uses=(_ELB,)),
    Right("elasticloadbalancing:DeleteTargetGroup", uses=(_ELB,)),
    Right("iam:RemoveRoleFromInstanceProfile", on=_PROFILE),
    Right("iam:DeleteInstanceProfile", on=_PROFILE),
    Right("iam:DeleteRolePolicy", on=_ROLE),
    Right("iam:DeleteRole", on=_ROLE),
    Right("ssm:DeleteParameters", on=_PARAMETERS),
)


@dataclass(frozen=True)
class Place:
    """What the names of resources contain."""

    partition: str  # aws, aws-cn, aws-us-gov
    region: str
    account: str
    environment: str
    backups: str = ""  # buckets
    releases: str = ""
    backup_paths: BackupPaths = field(default_factory=BackupPaths)
    volume_clients: str = "workers"  # the group that backs up volumes without a filer

    def arn(self, pattern: str) -> str:
        return pattern.format(**asdict(self))


def operator(place: Place, *, removes: bool) -> dict[str, Any]:
    """One of the two policies for `bulkhead cloud.*`, split because AWS limits their size. Actions with the
    same limits share a statement."""
    grants: dict[str, dict[str, Any]] = {}

    def grant(
        action: str, resources: Sequence[str], condition: Mapping[str, Any] | None = None, shared: str = ""
    ) -> None:
        limits = {"Resource": [], **({"Condition": condition} if condition else {})}
        key = shared or json.dumps([resources, condition])
        statement = grants.setdefault(key, {"Effect": "Allow", "Action": [], **limits})
        statement["Action"].append(action)
        statement["Resource"] += [arn for arn in resources if arn not in statement["Resource"]]

    for right in REMOVAL if removes else OPERATOR:
        for kinds, key in ((right.makes, "aws:RequestTag"), (right.uses, "aws:ResourceTag")):
            if kinds:
                own = {"StringEquals": {f"{key}/{ENVIRONMENT_TAG}": place.environment}}
                # An action checks its own types of resources only, so several can share a list. One that
                # creates a resource inside another shares only with those that use the same types. Otherwise
                # the new resource's tag would count for both.
                shared = " ".join((key, *right.uses)) if right.makes and right.uses else key
                grant(right.action, [place.arn(_arn(kind)) for kind in kinds], own, shared)
        if right.on or not (right.makes or right.uses):
            condition = {
                operator: {key: value.split(",") if "," in value else place.arn(value)}
                for operator, key, value in right.condition
            }
            resources = [place.arn(arn) for arn in right.on or ("*",)]
            if resources := [arn for arn in resources if not arn.endswith((":::", ":::/*"))]:  # no bucket
                is_iam = right.action.startswith("iam:") and right.on in (_ROLE, _PROFILE, (BOUNDARY,))
                grant(right.action, resources, condition, "iam" if is_iam and not condition else "")
    return {"Version": "2012-10-17", "Statement": [*grants.values()]}


def _arn(kind: str) -> str:
    """Without the account, which saves space: a policy is for its own."""
    return _ELB_ARN if kind == _ELB else f"arn:{{partition}}:ec2:{{region}}:*:{kind}/*"


# A host creates a parameter with its key, and cannot change one. So none can replace the key of another.
_HOST_KEYS = f"arn:{{partition}}:ssm:{{region}}:{{account}}:parameter/bulkhead/{{environment}}/{KEYS}/*"


# Not granted either. A denial also overrides a bucket policy, or a policy that someone attaches later.
_FINAL_DELETIONS = (
    *("s3:DeleteObjectVersion", "s3:PutBucketVersioning", "s3:PutLifecycleConfiguration"),
    *("s3:PutBucketPolicy", "s3:DeleteBucketPolicy", "s3:DeleteBucket"),
)


def host(place: Place, group: str, takeovers: Iterable[str]) -> dict[str, Any]:
    """The policy of the hosts of a group."""
    keys = {"Action": ["ssm:PutParameter"], "Resource": [place.arn(_HOST_KEYS)]}
    statements: list[dict[str, Any]] = [
        {"Effect": "Allow", **keys},
        {"Effect": "Deny", **keys, "Condition": {"StringEquals": {"ssm:Overwrite": "true"}}},
    ]
    for right in PERMISSIONS if group == "load_balancers" else ():
        if right.needed_by in takeovers:
            own = {"StringEquals": {f"aws:ResourceTag/{ENVIRONMENT_TAG}": place.environment}}
            statements.append(
                {
                    "Effect": "Allow",
                    "Action": [right.action],
                    "Resource": [place.arn(_arn(kind)) for kind in right.resources] or ["*"],
                    **({"Condition": own} if right.resources else {}),
                }
            )
    if place.backups:
        statements += _backup_statements(place, group)
    return {"Version": "2012-10-17", "Statement": statements}


def boundary(place: Place) -> dict[str, Any]:
    """The most that any host may do. It does not depend on the groups, zones or kind of addresses."""
    takeovers = {right.needed_by for right in PERMISSIONS}
    statements = {
        json.dumps(statement): statement
        for group in ("load_balancers", "databases", "filers")
        for statement in host(place, group, takeovers)["Statement"]
    }
    return {"Version": "2012-10-17", "Statement": [*statements.values()]}


def _backup_statements(place: Place, group: str) -> list[dict[str, Any]]:
    """Access to the group's own directories of the bucket. Deleting an object only adds a delete marker."""
    paths, bucket = place.backup_paths, place.arn(_BACKUPS)
    if group == "databases":
        stanza = paths.stanza or place.environment
        own = [f"{paths.below(kind, stanza)}*" for kind in ("archive", "backup")]
        parents = ["", paths.below("backup")]  # `pgbackrest info` looks for its stanza there
    elif group in (place.volume_clients, "filers"):
        own, parents = [f"{paths.below(volume_backups.DIRECTORY, place.environment)}*"], [""]
    else:
        return []
    listing = {"Effect": "Allow", "Action": ["s3:ListBucket"], "Resource": [bucket]}
    return [
        # As in pgBackRest's documented policy. It shows only the names in these directories.
        {**listing, "Condition": {"StringEquals": {"s3:prefix": parents, "s3:delimiter": ["/"]}}},
        {**listing, "Condition": {"StringLike": {"s3:prefix": own}}},
        {"Effect": "Deny", "Action": list(_FINAL_DELETIONS), "Resource": [bucket, f"{bucket}/*"]},
        {
            "Effect": "Allow",
            "Action": ["s3:GetObject", "s3:PutObject", "s3:DeleteObject"],
            "Resource": [f"{bucket}/{pattern}" for pattern in own],
        },
    ]
