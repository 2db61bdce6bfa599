"""Front ends that the builder builds with Node.js."""

from typing import Annotated

from pydantic import Field

from bulkhead.config.description.forms import RelativePath
from bulkhead.config.schema import Model, form

NODE = "26"
NodeVersion = Annotated[str, form(r"[1-9]\d(\.\d+){0,2}", 'a version of Node.js such as "26"')]
Script = Annotated[str, form(r"\w[\w:./-]*", "the name of a script in package.json")]
PACKAGE = r"(@[a-z0-9][\w.-]*/)?[a-z0-9][\w.-]*"
TOOL = rf"{PACKAGE}(@[\w.^~-]+)?"
Package = Annotated[str, form(PACKAGE, "the name of an npm package")]
Tool = Annotated[str, form(TOOL, "an npm package such as sass or sass@1.80")]


class Frontend(Model):
    """A directory with a package.json. Its lock file decides between npm, yarn and pnpm."""

    directory: RelativePath = Field(".", description="Directory of package.json in the project.")
    scripts: tuple[Script, ...] = Field(
        ("build",), description="Scripts of package.json to run, in this order. Default: `build`."
    )
    node: NodeVersion = Field(NODE, description="Version of Node.js, in quotes.")
    tools: tuple[Tool, ...] = Field(
        (),
        description="Packages whose programs the build needs, as after `npm install -g`.",
        examples=["[sass@1.80]"],
    )
    collected_dev_packages: tuple[Package, ...] | None = Field(
        None,
        description="Development packages that `collectstatic` finds in `node_modules`. Default: all.",
        examples=["[]"],
    )
    keep_node_modules: bool = Field(
        False,
        description="`true`: `node_modules` stays in the release, for files that it reads when it runs.",
    )
