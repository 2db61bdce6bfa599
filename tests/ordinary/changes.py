"""Edits the project's model `Row` as its developers would, with the operations that `makemigrations` writes.

Every field and migration gets a new name, so none collides with one that a failed test has left.
"""

import re
import shutil
import time

from tests.lab_operator import STATE

SOURCE, HISTORY = STATE / "journal", STATE / "journal.history"
APP = SOURCE / "entries"
MODEL = "class Row(models.Model):\n"
MIGRATION = """from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ("entries", "{last}"),
    ]

    operations = [
        migrations.{operation},
    ]
"""


def edition() -> int:
    return int((SOURCE / "edition").read_text())


def commit() -> int:
    """Gives the source a new edition, and returns it."""
    (SOURCE / "edition").write_text(f"{max(edition() + 1, int(time.time()))}\n")
    return save()


def save() -> int:
    """Keeps the application's files for checkout(), and returns their edition."""
    if not (copy := HISTORY / str(edition())).exists():
        shutil.copytree(APP, copy)
    return edition()


def checkout(wanted: int) -> None:
    """An edition that was not saved is that of a test which has changed no model."""
    if (copy := HISTORY / str(wanted)).exists():
        shutil.rmtree(APP)
        shutil.copytree(copy, APP)
    (SOURCE / "edition").write_text(f"{wanted}\n")
    save()


def edit(name: str, old: str, new: str) -> None:
    text = (APP / name).read_text()
    assert old in text, f"{name} lacks {old}"
    (APP / name).write_text(text.replace(old, new))


def fields() -> dict[str, str]:
    """The definitions, by name."""
    body = (APP / "models.py").read_text().partition(MODEL)[2].partition("\n\n")[0]
    return dict(re.findall(r"(\w+) = (.+)", body))


def number_field() -> str:
    """The current name of the field that requests and tasks write."""
    return re.findall(r"create\((\w+)=", (APP / "tasks.py").read_text())[0]


def migration(operation: str) -> None:
    last = max(APP.glob("migrations/0*.py"))
    name = _unique(f"{int(last.name[:4]) + 1:04}")
    last.with_stem(name).write_text(MIGRATION.format(last=last.stem, operation=operation))


def add_field(definition: str) -> str:
    """Returns its name."""
    name = _unique("field")
    edit("models.py", MODEL, f"{MODEL}    {name} = {definition}\n")
    migration(f'AddField(model_name="row", name="{name}", field={definition})')
    return name


def remove_field(name: str) -> None:
    edit("models.py", f"    {name} = {fields()[name]}\n", "")
    migration(f'RemoveField(model_name="row", name="{name}")')


def alter_field(name: str, definition: str) -> None:
    edit("models.py", f" {name} = {fields()[name]}", f" {name} = {definition}")
    migration(f'AlterField(model_name="row", name="{name}", field={definition})')


def rename_number() -> str:
    """Returns the new name."""
    old, new = number_field(), _unique("number")
    edit("models.py", f" {old} = ", f" {new} = ")
    migration(f'RenameField(model_name="row", old_name="{old}", new_name="{new}")')
    _use(old, new)
    return new


def add_copy_remove_number() -> str:
    """Returns the new name."""
    old, new = number_field(), add_field("models.BigIntegerField(default=0)")
    copy = f'apps.get_model("entries", "Row").objects.update({new}=models.F("{old}"))'
    migration(f"RunPython(lambda apps, schema_editor: {copy})")
    remove_field(old)
    _use(old, new)
    return new


def _use(old: str, new: str) -> None:
    for name in ("views.py", "tasks.py"):
        edit(name, f"create({old}=", f"create({new}=")
    edit("views.py", f'values_list("{old}"', f'values_list("{new}"')


def _unique(prefix: str) -> str:
    return f"{prefix}_{time.time_ns():x}"
