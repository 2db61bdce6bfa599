"""The formats of requirements, and the lock that a release is built from."""

import subprocess
import sys

import pytest
from uv import find_uv_bin

from bulkhead.errors import SettingsError
from bulkhead.operations.releases.build import requirements
from bulkhead.operations.releases.build.poetry import allows
from bulkhead.operations.releases.build.source import Source
from tests.sources import PROJECT, write

HASH = f"--hash=sha256:{'0' * 64}"
COMMIT = "c" * 40


def read(root, directory="", given=None):
    return requirements.read(Source(root, directory, "", str(root)), given)


def lock(root, directory="", python="3.13.5"):
    required = read(root, directory)
    assert required.lock
    return required.lock(python).splitlines()


def refusal(root, directory="", given=None):
    with pytest.raises(SettingsError) as refused:
        read(root, directory, given)
    return str(refused.value)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_requirements_with_a_byte_order_mark(tmp_path, encoding):
    (tmp_path / "requirements.txt").write_bytes(f"\ufeffdjango==5.2.1 {HASH}  # é\r\n".encode(encoding))
    assert lock(tmp_path) == [f"django==5.2.1 {HASH}"]


def test_hashed_requirements_are_the_lock(tmp_path):
    """With continued lines, comments, included files, a package of the source and one from Git."""
    text = f"""
--index-url https://packages.example.com/simple/
-r more.txt
django==5.2.1 \\
    {HASH}  # via shop
-e ../libs/shelf
-e git+https://git.example.com/tools.git@{COMMIT}#egg=tools
"""
    files = {
        "apps/requirements.txt": text,
        "apps/more.txt": f"\ufeffsqlparse==0.5 {HASH}\n",
        "libs/shelf/a.py": "",
    }
    assert lock(write(tmp_path, files), "apps") == [
        "--index-url https://packages.example.com/simple/",
        f"sqlparse==0.5 {HASH}",
        f"django==5.2.1 {HASH}",
        "-e ./libs/shelf",
        f"git+https://git.example.com/tools.git@{COMMIT}#egg=tools",
    ]


def test_unhashed_requirements_are_left_to_the_builder(tmp_path):
    files = {
        "requirements.txt": "-r requirements/base.txt\n",
        "requirements/base.txt": "django\n-c limits.txt\n",
        "requirements/limits.txt": "django<6\n",
    }
    required = read(write(tmp_path, files))
    assert required.lock is None
    assert required.wanted == "-r requirements.txt\n"
    assert required.files == ("requirements.txt", "requirements/base.txt", "requirements/limits.txt")


def test_the_project_is_a_package_if_it_has_a_build_system(tmp_path):
    project = '[project]\nname = "shop"\nversion = "1"\ndependencies = ["django>=5"]\n'
    write(tmp_path, {"a/pyproject.toml": project, "b/pyproject.toml": project + PROJECT})
    plain, package = read(tmp_path, "a"), read(tmp_path, "b")
    assert (plain.wanted, plain.directories) == ("django>=5\n", ())
    assert (package.wanted, package.directories) == ("-e .\n", ("b",))


def test_requirements_above_the_project(tmp_path):
    """`src` has manage.py, and the repository's root has the packages."""
    write(
        tmp_path, {"requirements.txt": "django\n", "src/manage.py": "", "src/pyproject.toml": "[tool.ruff]\n"}
    )
    required = read(tmp_path, "src")
    assert (required.file, required.wanted) == ("requirements.txt", "-r ../requirements.txt\n")


@pytest.mark.parametrize(
    ("files", "given", "expected"),
    [
        ({"requirements/production.txt": ""}, None, "The source has: requirements/production.txt."),
        ({"Pipfile.lock": ""}, None, "pipenv requirements --hash > requirements.txt"),
        ({}, None, "has none of uv.lock, poetry.lock, requirements.txt, pyproject.toml"),
        ({}, "prod.txt", "prod.txt (application.requirements) is not in"),
        ({"requirements.txt": "-r base.txt\n"}, None, "includes base.txt, which does not exist"),
        (
            {"requirements.txt": "-e ../shelf\n"},
            None,
            "Set application.source to the directory that contains both",
        ),
        ({"uv.lock": "<<<<<<< HEAD\n", "pyproject.toml": ""}, None, "uv.lock is not valid TOML"),
        ({"uv.lock": "version = 1\n"}, None, "uv.lock has no pyproject.toml beside it"),
    ],
)
def test_unusable_requirements_are_explained(tmp_path, files, given, expected):
    assert expected in refusal(write(tmp_path / "shop", files), given=given)


SHOP = """
[project]
name = "shop"
version = "1.0"
requires-python = ">=3.11"
dependencies = [{}]
[tool.uv.sources]
tinyshelf = {{path = "libs/tinyshelf"}}
smallshelf = {{path = "libs/smallshelf"}}
"""
SHELF = '[project]\nname = "{}"\nversion = "1.0"\nrequires-python = ">=3.11"\n'


def test_uv_lock(tmp_path):
    files = {f"libs/{name}/pyproject.toml": SHELF.format(name) for name in ("tinyshelf", "smallshelf")}
    write(tmp_path, {**files, "pyproject.toml": SHOP.format('"tinyshelf"'), "src/manage.py": ""})
    subprocess.run([find_uv_bin(), "lock", "--quiet", "--offline"], cwd=tmp_path, check=True)
    assert lock(tmp_path) == lock(tmp_path, "src") == ["./libs/tinyshelf"]
    write(tmp_path, {"pyproject.toml": SHOP.format('"tinyshelf", "smallshelf"')})
    message = refusal(tmp_path)
    assert f"uv.lock does not match {tmp_path}/pyproject.toml, which requires smallshelf." in message
    assert f"`uv lock` in {tmp_path}" in message


def poetry(*packages):
    """A lock with these packages: name, version, and further lines."""
    parts = [
        '[[package]]\nname = "{}"\nversion = "{}"\npython-versions = "*"\n{}\n'.format(*package)
        for package in packages
    ]
    return "\n".join(parts)


def test_poetry_lock(tmp_path):
    hashed = f'files = [{{file = "x.whl", hash = "sha256:{"0" * 64}"}}]\n'
    django = (
        "django",
        "5.2.1",
        hashed + '[package.dependencies]\nsqlparse = ">=0.3"\ntzdata = {version = "*", '
        "markers = \"sys_platform == 'win32'\"}",
    )
    others = [(name, "1.0", hashed) for name in ("sqlparse", "tzdata", "pytest")]
    git = (
        "tools",
        "0",
        f'[package.source]\ntype = "git"\nurl = "https://git.example.com/tools.git"\n'
        f'resolved_reference = "{COMMIT}"\n',
    )
    pyproject = """
[tool.poetry.dependencies]
python = "^3.11"
django = "{}"
tools = {{git = "https://git.example.com/tools.git"}}
[tool.poetry.group.dev.dependencies]
pytest = "*"
"""
    write(tmp_path, {"poetry.lock": poetry(django, *others, git), "pyproject.toml": pyproject.format("^5.0")})
    assert lock(tmp_path) == [
        f"django==5.2.1 {HASH}",
        f"sqlparse==1.0 {HASH}",
        f"tools @ git+https://git.example.com/tools.git@{COMMIT}",
    ]
    write(tmp_path, {"pyproject.toml": pyproject.format("^6.0")})
    message = refusal(tmp_path)
    assert f"poetry.lock does not match {tmp_path}/pyproject.toml, which requires django ^6.0." in message
    assert f"`poetry lock` in {tmp_path}" in message


@pytest.mark.parametrize(
    ("versions", "inside", "outside"),
    [
        ("^1.2.3", "1.9", "2.0"),
        ("^0.2.3", "0.2.9", "0.3"),
        ("~1.2.3", "1.2.9", "1.3"),
        ("~1", "1.9", "2"),
        ("1.2", "1.2.0", "1.2.1"),
        (">=1 <2 || ^3", "3.1", "2.1"),
    ],
)
def test_versions_of_poetry(versions, inside, outside):
    assert allows(versions, inside)
    assert not allows(versions, outside)


def poetry_project(root, dependencies, *packages):
    entries = [
        f'[[package]]\nname = "{name}"\nversion = "{version}"\n{more}\n' for name, version, more in packages
    ]
    files = {
        "pyproject.toml": f"[tool.poetry.dependencies]\n{dependencies}\n",
        "poetry.lock": "".join(entries),
    }
    return write(root, files)


def test_poetry_leaves_out_packages_for_other_platforms_and_pythons(tmp_path):
    dependencies = """
pywin32 = {version = "*", platform = "win32"}
old = {version = "*", python = "<3.9"}
t = [{version = "1.0", markers = "sys_platform == 'linux'"}, {version = "2.0", platform = "darwin"}]
[tool.poetry.group.prod.dependencies]
server = "*"
"""
    names = [("pywin32", "1"), ("old", "1"), ("t", "1.0"), ("t", "2.0"), ("server", "3")]
    root = poetry_project(tmp_path, dependencies, *((*name, "") for name in names))
    assert lock(root) == ["server==3", "t==1.0"]


def test_an_invalid_marker_names_its_package(tmp_path):
    requires = '[package.dependencies]\nb = {version = "*", markers = " or  or "}'
    root = poetry_project(tmp_path, 'a = "*"', ("a", "1", requires), ("b", "1", ""))
    with pytest.raises(SettingsError, match="invalid marker for b"):
        lock(root)


def test_uv_export_includes_the_production_group_and_ignores_required_version(tmp_path):
    project = """
[project]
name = "shop"
version = "1"
[dependency-groups]
production = ["server"]
[tool.uv.sources]
server = {path = "server"}
"""
    write(
        tmp_path,
        {"pyproject.toml": project, "server/pyproject.toml": '[project]\nname="server"\nversion="1"\n'},
    )
    subprocess.run(
        [find_uv_bin(), "lock", "--offline", "--quiet", "--python", sys.executable], cwd=tmp_path, check=True
    )
    write(tmp_path, {"pyproject.toml": f'{project}[tool.uv]\nrequired-version = "==0.5.1"\n'})
    assert lock(tmp_path) == ["./server"]


def test_a_path_from_pip_freeze_under_conda_is_refused(tmp_path):
    write(tmp_path, {"requirements.txt": "certifi @ file:///build/certifi\n"})
    assert "pip list --format=freeze" in refusal(tmp_path)


def test_extra_index_needs_hashes(tmp_path):
    text = "--extra-index-url https://packages.example.com/simple/\nshelf==1"
    assert read(write(tmp_path, {"requirements.txt": text})).unlocked_sources
    assert not read(write(tmp_path, {"requirements.txt": f"{text} {HASH}"})).unlocked_sources


EXTRAS = """
[project]
name = "shop"
version = "1"
requires-python = ">=3.11"
dependencies = []
optional-dependencies = {S3_Files = ["bucket"], all = ["shop[s3-files]", "shop[all]"], docs = ["manual"]}
[dependency-groups]
web = [{include-group = "base"}]
base = ["server"]
dev = ["linter"]
"""


@pytest.mark.parametrize(
    ("build_system", "wanted"), [("", ["bucket", "server"]), (PROJECT, ["-e .[all]", "server"])]
)
def test_pyproject_installs_the_named_extras_and_groups(tmp_path, build_system, wanted):
    write(tmp_path, {"pyproject.toml": build_system + EXTRAS})
    assert read(tmp_path, given="pyproject.toml[all, web]").wanted.splitlines() == wanted


@pytest.mark.parametrize(("names", "wanted"), [("s3-files,web", {"bucket", "server"}), ("dev", {"linter"})])
def test_uv_lock_installs_the_named_extras_and_groups(tmp_path, names, wanted):
    sources = "[tool.uv.sources]\n"
    for name in ("bucket", "manual", "server", "linter"):
        write(tmp_path, {f"{name}/pyproject.toml": f'[project]\nname = "{name}"\nversion = "1"'})
        sources += f'{name} = {{path = "{name}"}}\n'
    write(tmp_path, {"pyproject.toml": EXTRAS + sources})
    subprocess.run([find_uv_bin(), "lock", "--offline", "--python", sys.executable], cwd=tmp_path, check=True)
    assert set(read(tmp_path, given=f"uv.lock[{names}]").directories) == wanted


POETRY_EXTRAS = """
[tool.poetry]
dependencies = {bucket = {version = "*", optional = true}, manual = {version = "*", optional = true}}
extras = {s3-files = ["Bucket"], docs = ["manual"]}
group = {web = {dependencies = {server = "*"}}, dev = {dependencies = {linter = "*"}}}
"""


@pytest.mark.parametrize("pyproject", [EXTRAS, POETRY_EXTRAS])
def test_poetry_lock_installs_the_named_extras_and_groups(tmp_path, pyproject):
    names = ("bucket", "manual", "server", "linter")
    packages = "".join(f'[[package]]\nname = "{name}"\nversion = "1"\n' for name in names)
    write(tmp_path, {"pyproject.toml": pyproject, "poetry.lock": packages})
    assert read(tmp_path, given="poetry.lock[s3-files,web]").lock("3.13.5").split() == [
        "bucket==1",
        "server==1",
    ]


@pytest.mark.parametrize(("given", "named"), [("pyproject.toml[s4]", "s4"), ("requirements.txt[web]", "web")])
def test_unknown_extra_is_refused(tmp_path, given, named):
    write(tmp_path, {"pyproject.toml": EXTRAS, "requirements.txt": ""})
    assert named in refusal(tmp_path, given=given)
