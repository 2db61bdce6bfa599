"""Variables of an environment and its hosts, other than `application`."""

import ipaddress
from collections.abc import Callable
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, ConfigDict, Field, model_validator
from pydantic_core import PydanticCustomError

from bulkhead.config.backups import BackupBucket, UploadsBucket
from bulkhead.config.cloud import Cloud, ReleaseBucket
from bulkhead.config.description.forms import HeaderName, ProjectPath, PublicName
from bulkhead.config.previews import Previews
from bulkhead.config.schema import Model, Name, NonNegative, Positive, Text, form
from bulkhead.config.site import SiteLogin


def _parsed_by(parse: Callable[[str], Any], meaning: str) -> AfterValidator:
    def check(value: str) -> str:
        try:
            parse(value)
        except ValueError:
            raise PydanticCustomError("form", "must be {meaning}", {"meaning": meaning}) from None
        return value

    return AfterValidator(check)


Batches = Annotated[
    str,
    form(
        r"[1-9]\d{0,5}%?(, *[1-9]\d{0,5}%?)*",
        "numbers of hosts or percentages, separated by commas, such as 1,25%,100%",
    ),
]
PERCENT = r"([1-9]|[1-9]\d|100)%"
Percent = Annotated[str, form(PERCENT, "a percentage from 1% to 100%")]
Share = Annotated[float, Field(strict=True, ge=0, le=1)]
Factor = Annotated[float, Field(strict=True, ge=1, allow_inf_nan=False)]

Address = Annotated[str, _parsed_by(ipaddress.ip_address, "an IP address")]
Network = Annotated[str, _parsed_by(ipaddress.ip_network, "a network such as 192.0.2.0/24")]
AbsolutePath = Annotated[
    str, form(r"/[^\x00-\x20\x7f\"'\\]*", "a path that starts with '/', without spaces or quotes", 1024)
]
Device = Annotated[str, form(r"/dev/[A-Za-z0-9._/:+-]+", "the path of a block device below /dev/")]
InterfaceName = Annotated[str, form(r"[^\s/]+", "the name of a network interface, up to 15 characters", 15)]
SshAddress = Annotated[
    str,
    form(
        r"[0-9A-Fa-f:.]*:[0-9A-Fa-f:.]+(%\w+)?|[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?",
        "an IP address or a DNS name",
    ),
]
InventoryName = Annotated[
    str,
    form(r"[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?", "an inventory name of letters, digits, . _ -"),
]


# An inventory in INI format has text here.
SshPort = Annotated[int, Field(ge=1, le=65535)]
SshUser = Annotated[
    str, form(r"(?!root$).+", "an ordinary user with sudo, because the hosts' sshd rejects root")
]


ElasticIp = Annotated[str, form(r"eipalloc-[0-9a-f]+", "an allocation such as eipalloc-0123456789abcdef0")]
RouteTable = Annotated[str, form(r"rtb-[0-9a-f]+", "a route table such as rtb-0123456789abcdef0")]


class VirtualAddress(Model):
    """A virtual IP (VIP), which moves between the load balancers."""

    name: Name = Field(description="Name of the address and of its keepalived instance.")
    address: Address = Field(description="The IP address, in a network of every load balancer.")
    kind: Literal["public", "internal"] = Field(
        description="`public` for users' requests, `internal` for the cluster's own (PostgreSQL, AMQP)."
    )
    owner: InventoryName = Field(description="The load balancer that normally has the address.")
    elastic_ip: ElasticIp | None = Field(
        None,
        description="AWS: the allocation of a public address, which a failover moves.",
    )
    route_tables: tuple[RouteTable, ...] = Field(
        (), description="AWS: the route tables for an internal address that spans several zones."
    )


class Volume(Model):
    """A file system for repositories, on a filer or mounted by you."""

    id: Name = Field(
        description="Permanent name of the volume. The application stores it with each repository."
    )
    quota_gigabytes: Positive = Field(description="Above this usage, new repositories go to other volumes.")
    state: Literal["active", "read_only", "retired"] = Field(
        description="`active` takes new repositories, `read_only` only serves, `retired` is not mounted."
    )
    filer: InventoryName | None = Field(
        None,
        description="Host of the group `filers` that has the device. Without it, you mount the volume "
        "yourself on every application server and worker, at `/srv/volumes/ID`.",
    )
    device: Device | None = Field(None, description="Block device on the filer.")
    export: AbsolutePath | None = Field(
        None, description="Directory on the filer where the device is mounted, and that is exported."
    )
    peer: InventoryName | None = Field(None, description="A second filer, which keeps a live copy.")
    peer_device: Device | None = Field(None, description="Block device on the peer. Default: `device`.")
    address: Address | None = Field(
        None, description="With `peer`: the virtual IP that clients mount. It moves between the two filers."
    )
    local: bool = Field(
        False, description="`true`: a directory on the disk of the only host that runs the application."
    )

    @model_validator(mode="after")
    def _has_all_filer_fields(self) -> Volume:
        if self.local and self.filer:
            raise PydanticCustomError("form", "cannot be local and have a filer")
        if len({self.filer is None, self.device is None, self.export is None}) > 1:
            raise PydanticCustomError("form", "must have all of filer, device and export, or none of them")
        if (self.peer is None) != (self.address is None) or (self.peer and not self.filer):
            raise PydanticCustomError("form", "must have all of filer, peer and address to be replicated")
        return self


class NodeNetwork(Model):
    """A network of a load balancer."""

    interface: InterfaceName = Field(description="Interface on the load balancer.")
    network: Network = Field(description="The network, for example 192.0.2.0/24.")


class Lenient(Model):
    """Ignores other variables."""

    model_config = ConfigDict(extra="ignore", frozen=True)


class Environment(Lenient):
    """Variables that are the same on every host."""

    environment_name: Name = Field(description="Name of the environment, for example `production`.")
    internal_network: Network | None = Field(
        None, description="Network between the hosts, if they share one."
    )
    virtual_addresses: tuple[VirtualAddress, ...] = Field(
        (),
        description="Addresses shared by the load balancers. Without any, each serves its own address.",
        examples=["[{name: public1, address: 192.0.2.101, kind: public, owner: lb1}]"],
    )
    public_names: tuple[PublicName, ...] = Field(
        (), description="DNS names of the public addresses, the main one first. The others may be wildcards."
    )
    redirect_other_names: Annotated[bool, Field(strict=True)] = Field(
        False, description="Redirects the other `public_names` to the first, except those of a pool's route."
    )
    site_login: SiteLogin | None = Field(None, description="A password for the whole site, as for staging.")
    previews: Previews | None = Field(None, description="Slots for [previews of branches](previews.md).")
    maintenance_page: ProjectPath | None = Field(
        None, description="Your HTML file for maintenance mode.", examples=["maintenance.html"]
    )
    floating_ip_script: Text | None = Field(
        None,
        description="Your script that asks the provider to move a public VIP to its owner.",
        examples=["hooks/floating-ip"],
    )
    lb_drain_notice_seconds: NonNegative = Field(
        60,
        description="Without VIPs: time that DNS or your provider's load balancer needs to stop "
        "using a host whose health URL fails.",
    )
    cloud: Cloud | None = Field(None, description="Instances and network that `cloud.apply` creates.")
    release_s3: ReleaseBucket | None = Field(
        None, description="Bucket for built releases, so that all operators share them."
    )
    backup_s3: BackupBucket | None = Field(
        None, description="Bucket for the databases' backups. Without it, the group `backups` or a builder."
    )
    opt_out: tuple[Literal["backup_bucket", "notifications"], ...] = Field(
        (),
        description="Safeguards that this environment does without, so that `status` is healthy.",
        examples=["[backup_bucket, notifications]"],
    )
    uploads_s3: UploadsBucket | None = Field(
        None, description="Bucket for the application's uploads, instead of the volume of `media`."
    )
    database_copy_from: tuple[InventoryName, ...] = Field(
        (),
        description="Environments whose data may replace this one's database with `bulkhead db.copy`.",
        examples=["[production]"],
    )
    volumes: tuple[Volume, ...] = Field((), description="File systems for the application's repositories.")
    nfs_allow_public_addresses: Annotated[bool, Field(strict=True)] = Field(
        False, description="Accepts NFS between public addresses, on a network that only your hosts are on."
    )
    application_environment: dict[str, str] = Field(
        default_factory=dict, description="Settings of the application that differ between environments."
    )
    deploy_batches: Batches = Field(
        "1,25%,100%",
        description="Application servers on the new release after each batch of a deploy.",
    )
    deploy_at_once: Percent = Field(
        "25%",
        description="Share of a tier's hosts, at least one, that run two releases at a time if the database "
        "is not the cluster's. The cluster's own has spare connections for that many even during a failover.",
    )
    deploy_max_failed: NonNegative = Field(
        0, description="Hosts that may fail during a deploy before it stops."
    )
    deploy_bake_seconds: NonNegative | None = Field(
        None,
        description="Time that a deploy watches the switched servers after each batch. Default: until there "
        "is a verdict, at most 30 s, or 60 s after errors.",
    )
    deploy_on_failure: Literal["rollback", "hold"] = Field(
        "rollback", description="What a deploy does when too many hosts fail."
    )
    deploy_error_share: Share = Field(
        0.02, description="Error rate that the new release may have above the rate before the deploy."
    )
    deploy_latency_factor: Factor = Field(
        3.0, description="The new release may take this many times longer than the old one."
    )
    deploy_least_requests: Positive = Field(
        50, description="Requests needed to compare the new release with the old one."
    )
    deploy_keep_releases: Annotated[int, Field(strict=True, ge=2)] = Field(
        5, description="Releases that a host keeps, including the current and the previous one."
    )
    drill_gap_ms: Positive = Field(
        500, description="Drills: downtime for new connections after a load balancer fails."
    )
    drill_overlap_ms: NonNegative = Field(
        2000, description="Drills: longest split-brain, in which two load balancers hold one address."
    )
    drill_failed: NonNegative = Field(
        0, description="Drills: requests that may fail in planned moves, reboots or a network partition."
    )
    drill_broken: NonNegative = Field(
        0,
        description="Drills: connections that may break on addresses of healthy load balancers.",
    )
    drill_wait_ms: Positive = Field(
        50, description="Drills: longest wait of a new request in a planned move, outside its pauses."
    )


class HostVariables(Lenient):
    """Variables that every host has."""

    ansible_host: SshAddress = Field(description="SSH address of the host.")
    ansible_port: SshPort = Field(22, description="SSH port of the host.")
    ansible_user: SshUser | None = Field(
        "bulkhead",
        description="SSH user. It needs sudo. With `null`, your SSH configuration decides.",
    )
    node_address: Address = Field(
        description="IP address of the host for the other hosts. Default: `ansible_host`."
    )
    node_memory_megabytes: Positive = Field(
        description="Memory of the host. Preflight compares it with the application's limits."
    )
    lab_kernel: Literal["shared", "own"] = Field(
        "shared",
        description="Lab only. `own` boots the host with its own kernel, which NFS needs.",
    )


CloudInterface = Annotated[str, form(r"eni-[0-9a-f]+", "a network interface such as eni-0123456789abcdef0")]


class LoadBalancer(Lenient):
    """Additional variables of a load balancer."""

    node_networks: tuple[NodeNetwork, ...] = Field(
        (),
        description="Networks of the load balancer. Required with VIPs.",
        examples=["[{interface: eth0, network: 192.0.2.0/24}]"],
    )
    public_address: SshAddress | None = Field(
        None, description="Without VIPs: where users reach this host. Default: `ansible_host`."
    )
    public_address_ipv6: Address | None = Field(
        None, description="With DNS failover: the address in this host's AAAA record."
    )
    accepts_public_traffic: bool = Field(
        True,
        strict=True,
        description="Without VIPs: `false` if only this host's application uses its HAProxy.",
    )
    haproxy_trusted_proxies: tuple[Network, ...] = Field(
        (), description="Networks of a CDN or another proxy, which may name the client in a header."
    )
    haproxy_client_address_header: HeaderName = Field(
        "X-Forwarded-For", description="Header in which trusted proxies send the client's address."
    )
    cloud_interface: CloudInterface | None = Field(
        None, description="AWS: the load balancer's network interface."
    )
    cloud_private_addresses: dict[str, Address] = Field(
        default_factory=dict,
        description="AWS: for each VIP with an `elastic_ip`, by its name, the secondary private "
        "address of this load balancer that it maps to.",
    )
