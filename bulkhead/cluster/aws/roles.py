"""Roles and instance profiles: what the hosts of each group may do. No host has a key of the account."""

import hashlib
import json
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from bulkhead.cluster.aws.kinds import ENVIRONMENT_TAG, Account, Resource
from bulkhead.cluster.cloud_model import Part
from bulkhead.config.cloud import GROUPS
from bulkhead.errors import RefusedError

POLICY = "bulkhead"
LONGEST_NAME = 64
_TRUST = {
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Principal": {"Service": "ec2.amazonaws.com"}, "Action": "sts:AssumeRole"}
    ],
}


def path(account: Account) -> str:
    """IAM is global, and another region can have an environment of the same name."""
    return f"{_legacy_path(account)}{account.api.region}/"


def full_name(account: Account, group: str) -> str:
    """IAM's names are unique in the account, whatever the path."""
    name = f"{_legacy_name(account, group)}-{account.api.region}"
    if len(name) <= LONGEST_NAME:
        return name
    return f"{name[: LONGEST_NAME - 9]}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"


# Earlier versions left out the region. Their roles stay in use, because running hosts have them.
def _legacy_path(account: Account) -> str:
    return f"/bulkhead/{account.environment}/"


def _legacy_name(account: Account, group: str) -> str:
    return f"bulkhead-{account.environment}-{group}"


def foreign_profiles(account: Account) -> Iterator[str]:
    """Notes about hosts whose role, from an earlier version, now belongs to another region."""
    own = {role.id for role in account.resources[Role.name].values()}
    foreign = {_legacy_name(account, group) for group in GROUPS} - own
    for name, host in account.resources["host"].items():
        if (profile := host.more.get("IamInstanceProfile", {}).get("Arn", "").rpartition("/")[2]) in foreign:
            yield (
                f"host {name} has the role {profile}, whose permissions are for another region. "
                f"Run `bulkhead cloud.replace {name}`."
            )


def _list(account: Account, method: str, kind: str) -> dict[str, Any]:
    """Roles or instance profiles by name, of the environments of this name in all regions."""
    listed = account.api.pages("iam", method, f"{kind}s", PathPrefix=_legacy_path(account))
    return {resource[f"{kind}Name"]: resource for resource in listed}


@contextmanager
def _explaining_denial(part: Part) -> Iterator[None]:
    try:
        yield
    except RefusedError as error:
        if not (problem := part.more.get("boundary problem")):
            raise
        raise RefusedError(error.message, hint=f"Probable cause: {problem}") from error


def _tags(account: Account) -> list[dict[str, str]]:
    return [{"Key": ENVIRONMENT_TAG, "Value": account.environment}]


class Role:
    name = "role"

    def find(self, account: Account) -> dict[str, Resource]:
        existing, roles = _list(account, "list_roles", "Role"), {}
        for group in GROUPS:
            if (name := full_name(account, group)) in existing:
                policy = self._policy(account, name)
            elif (name := _legacy_name(account, group)) in existing:
                policy = self._policy(account, name)
                if f":ssm:{account.api.region}:" not in json.dumps(policy):  # only its policy names a region
                    continue
            else:
                continue
            settings = {"boundary": self._boundary(account, name), "policy": policy}
            roles[group] = Resource(name, settings, {"path": existing[name]["Path"]})
        return roles

    def _boundary(self, account: Account, name: str) -> str:
        """ListRoles omits it."""
        try:
            role = account.api.call("iam", "get_role", RoleName=name)["Role"]
        except RefusedError:  # the policy of an earlier version, which cannot read the boundary either
            return ""
        return str(role.get("PermissionsBoundary", {}).get("PermissionsBoundaryArn", ""))

    def _policy(self, account: Account, name: str) -> Any:
        response = account.api.known("iam", "get_role_policy", RoleName=name, PolicyName=POLICY)
        return response and response["PolicyDocument"]

    def create(self, account: Account, part: Part) -> Resource:
        name, boundary = full_name(account, part.name), part.more.get("boundary", "")
        with _explaining_denial(part):
            account.api.call(
                "iam",
                "create_role",
                RoleName=name,
                Path=path(account),
                AssumeRolePolicyDocument=json.dumps(_TRUST),
                Tags=_tags(account),
                **({"PermissionsBoundary": boundary} if boundary else {}),
            )
        return Resource(name, {"boundary": boundary, "policy": None}, {"path": path(account)})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        """The boundary comes first: operators cannot write the policy of a role without it."""
        with _explaining_denial(part):
            if "boundary" in settings:
                account.api.settled(
                    "iam",
                    "put_role_permissions_boundary",
                    RoleName=resource.id,
                    PermissionsBoundary=part.settings["boundary"],
                )
            if resource.settings["policy"] != part.settings["policy"]:
                account.api.settled(
                    "iam",
                    "put_role_policy",
                    RoleName=resource.id,
                    PolicyName=POLICY,
                    PolicyDocument=json.dumps(part.settings["policy"]),
                )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        account.api.remove("iam", "delete_role_policy", RoleName=resource.id, PolicyName=POLICY)
        account.api.remove("iam", "delete_role", RoleName=resource.id)


class Profile:
    name = "instance profile"

    def find(self, account: Account) -> dict[str, Resource]:
        existing, roles = (
            _list(account, "list_instance_profiles", "InstanceProfile"),
            account.resources[Role.name],
        )
        names = {group: roles[group].id if group in roles else full_name(account, group) for group in GROUPS}
        return {
            group: Resource(name, {"role": bool(existing[name]["Roles"])})
            for group, name in names.items()
            if name in existing
        }

    def create(self, account: Account, part: Part) -> Resource:
        """With the name and path of its role."""
        role = account.resources[Role.name][part.name]
        account.api.call(
            "iam",
            "create_instance_profile",
            InstanceProfileName=role.id,
            Path=role.more["path"],
            Tags=_tags(account),
        )
        return Resource(role.id, {"role": False})

    def correct(self, account: Account, part: Part, resource: Resource, settings: Iterable[str]) -> None:
        account.api.settled(
            "iam",
            "add_role_to_instance_profile",
            InstanceProfileName=resource.id,
            RoleName=account.id(Role.name, part.name),
        )

    def remove(self, account: Account, name: str, resource: Resource) -> None:
        if resource.settings["role"]:
            account.api.remove(
                "iam",
                "remove_role_from_instance_profile",
                InstanceProfileName=resource.id,
                RoleName=resource.id,
            )
        account.api.remove("iam", "delete_instance_profile", InstanceProfileName=resource.id)
