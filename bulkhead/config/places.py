"""Two directories: Bulkhead's own files, which it never changes, and the operator's project.

In a checkout both are its root. Installed, Bulkhead's files are inside the package.
"""

import os
import sys
from pathlib import Path

from bulkhead.errors import SettingsError

_PACKAGE = Path(__file__).resolve().parents[1]
INSTALLED = (_PACKAGE / "files").is_dir()
FILES = _PACKAGE / "files" if INSTALLED else _PACKAGE.parent  # playbooks, roles, plugins, templates, the lab

VAULT_PASSWORD = ".vault-password"  # noqa: S105 - the file that has it

# C.UTF-8 exists only from macOS 15 on, and Apple's frameworks abort in Ansible's forked workers.
_MACOS = {"LC_ALL": "en_US.UTF-8", "OBJC_DISABLE_INITIALIZE_FORK_SAFETY": "YES"}


def project() -> Path:
    """The directory with the operator's `inventories/`: BULKHEAD_PROJECT, or the nearest parent that has
    it."""
    if configured := os.environ.get("BULKHEAD_PROJECT"):
        return Path(configured).resolve()
    if not INSTALLED:
        return FILES
    here = Path.cwd()
    return next(
        (directory for directory in (here, *here.parents) if (directory / "inventories").is_dir()), here
    )


def source(name: str) -> Path:
    """An application's source, as its description names it: in the project, or one of Bulkhead's examples."""
    local = project() / Path(name).expanduser()
    return local if local.exists() or not (FILES / name).exists() else FILES / name


LAB = "lab"
RESERVED = ("shared", LAB, "lab-volumes")  # in inventories/, and not environments
LAB_LAYOUT = "layout"  # in the lab's state: the environment of a lab with a custom set of hosts
NO_HOSTS = "---\n# Ansible reads group_vars only beside a file like this.\nall:\n  hosts: {}\n"


def environments() -> list[Path]:
    """The project's environments. `shared` holds their common variables."""
    directories = (project() / "inventories").glob("*/")
    return sorted(directory for directory in directories if directory.name not in RESERVED)


def sources(environment: str) -> list[Path]:
    """Inventory sources; a later one wins."""
    return [*_shared(), project() / "inventories" / environment]


def ansible_inventory(environment: str) -> str:
    """ANSIBLE_INVENTORY for one of the project's environments. Raises SettingsError if it does not exist."""
    known = [place.name for place in environments()]
    if environment not in known:
        raise SettingsError(
            f"There is no environment {environment!r} in {project() / 'inventories'}.",
            hint=f"Its environments are: {', '.join(known) or 'none'}. `bulkhead new DIR` creates a project.",
        )
    return ",".join(map(str, sources(environment)))


def _shared() -> list[Path]:
    own = project() / "inventories/shared"
    return list(dict.fromkeys([FILES / "inventories/shared", *([own] if own.is_dir() else [])]))


def lab_environment() -> dict[str, str]:
    """Environment variables for the lab, whose state is in the project."""
    state = project() / ".lab"
    return {
        "BULKHEAD_STATE": str(state),
        "CONTAINERS_CONF": str(state / "containers.conf"),
        "ANSIBLE_INVENTORY": ",".join(map(str, lab_sources(state))),
    }


def lab_sources(state: Path) -> list[Path]:
    general, *shared = _shared()
    is_usual = not (state / LAB_LAYOUT).is_dir()
    hosts = FILES / "inventories" / LAB if is_usual else state / LAB_LAYOUT
    # Only the full lab of a checkout runs the forge.
    example = [] if is_usual and not INSTALLED else [FILES / "examples/hello/inventory"]
    own = own_lab()
    if own:
        _add_hosts_file(own)
    return [general, hosts, *(shared or example), *filter(None, [own]), state / "inventory"]


def _add_hosts_file(directory: Path) -> None:
    file = directory / "hosts.yml"
    try:
        if not file.exists():
            file.write_text(NO_HOSTS)
    except OSError as error:
        raise SettingsError(
            f"Cannot write {file} ({error.strerror}). Without it, Ansible ignores the variables beside it.",
            hint="Fix the directory's owner or permissions.",
        ) from None


def own_lab() -> Path | None:
    """The project's inventories/lab, unless that is Bulkhead's."""
    directory = project() / "inventories" / LAB
    return (
        directory
        if directory.is_dir() and directory.resolve() != (FILES / "inventories" / LAB).resolve()
        else None
    )


def ansible_environment() -> dict[str, str]:
    """The environment of Ansible's programs: Bulkhead's settings, unless the operator chose others. Ansible
    works in UTF-8 only."""
    programs = os.pathsep.join([str(Path(sys.executable).parent), os.environ.get("PATH", os.defpath)])
    password = project() / VAULT_PASSWORD
    if "ANSIBLE_VAULT_PASSWORD_FILE" not in os.environ:
        _refuse_executable_text(password)
    configured = os.environ.get("ANSIBLE_VAULT_IDENTITY_LIST", "").split(",")
    identities = ",".join(dict.fromkeys(filter(None, [*configured, *vault_identities()])))
    return {
        # The inventory in ansible.cfg is the lab with its usual hosts.
        **(lab_environment() if _is_lab_with_layout() else {}),
        "ANSIBLE_CONFIG": str(FILES / "ansible.cfg"),
        **({"ANSIBLE_VAULT_PASSWORD_FILE": str(password)} if password.is_file() else {}),
        "PYTHONWARNINGS": "ignore:DSA is deprecated",  # Ansible's import, which its users cannot change
        **os.environ,
        **({"ANSIBLE_VAULT_IDENTITY_LIST": identities} if identities else {}),
        "BULKHEAD_PROJECT": str(project()),
        **(_MACOS if sys.platform == "darwin" else {"LC_ALL": "C.UTF-8"}),
        "PATH": programs,
    }


def vault_identities() -> list[str]:
    """The environments' own passwords that this operator has, as Ansible names them. All of them may decrypt,
    because `db.copy` reads two environments."""
    files = [file for directory in environments() if (file := directory / VAULT_PASSWORD).is_file()]
    for file in files:
        _refuse_executable_text(file)
    return [f"default@{file}" for file in files]


def own_vault_password(file: Path) -> Path | None:
    """The password file of the environment that contains `file`, unless it uses the project's.

    An operator may lack that file. The environment's .gitignore, which is committed, still names it."""
    for directory in environments():
        if file.resolve().is_relative_to(directory.resolve()):
            own = directory / VAULT_PASSWORD
            return own if own.is_file() or ignores_vault_password(directory) else None
    return None


def ignores_vault_password(directory: Path) -> bool:
    file = directory / ".gitignore"
    return file.is_file() and f"/{VAULT_PASSWORD}".encode() in file.read_bytes().splitlines()


def _refuse_executable_text(file: Path) -> None:
    if file.is_file() and os.access(file, os.X_OK):
        content = file.read_bytes()
        if not content.startswith(b"#!") and b"\0" not in content:
            raise SettingsError(
                f"{file} is executable, so Ansible would run it instead of reading it.",
                hint="Run `chmod 600` on it. In WSL, first move the project out of /mnt, to your Linux home.",
            )


def _is_lab_with_layout() -> bool:
    return not os.environ.get("ANSIBLE_INVENTORY") and (project() / ".lab" / LAB_LAYOUT).is_dir()


def project_script(name: str, variable: str) -> str:
    """The path of a script in the project, which `variable` names."""
    path = project() / Path(name).expanduser()
    try:
        content = path.read_bytes()
    except OSError as error:
        raise ValueError(f"{variable}: cannot read {path}: {error.strerror}. Correct the path.") from None
    first_line = content.partition(b"\n")[0]
    if not first_line.startswith(b"#!") or first_line.endswith(b"\r"):
        raise ValueError(
            f"{variable}: {path} must start with a line such as #!/bin/sh, with Unix line endings."
        )
    return str(path)
