"""Commands for the object store."""

import shlex

from invoke.collection import Collection
from invoke.context import Context

from bulkhead.cli.selection import ONE, one
from bulkhead.cli.session import session
from bulkhead.terminal.tasks import operation


@operation(
    optional_operand="directory",
    directory="A copy of MEDIA_ROOT on this machine, or a bucket as https://ENDPOINT/BUCKET/PREFIX. "
    "Default: the cluster's former volume.",
    app=ONE,
)
def import_(
    _context: Context,
    directory: str | None = None,
    yes: bool = False,
    dry_run: bool = False,
    app: str | None = None,
) -> None:
    """Move existing uploads into the cluster's object store."""
    from bulkhead.cluster.bucket import SourceBucket
    from bulkhead.config.backups import UploadsBucket
    from bulkhead.operations.commands.uploads.run import operate
    from bulkhead.projects.new import options

    bucket = None
    if directory and "://" in directory:
        described = UploadsBucket.model_validate(options.bucket(directory, "The source"))
        bucket = SourceBucket(directory, described, list(options.bucket_keys("The source").values()))
    name = shlex.join(["uploads.import", *filter(None, [directory])])
    with session(name, yes, dry_run, kind="uploads.import", select=one(app)) as run:
        operate(*run, directory, bucket)


import_.__name__ = "import"  # a Python keyword
collection = Collection("uploads", import_)
