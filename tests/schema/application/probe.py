"""Uses the models of releases as their code would, and reports what fails. It knows nothing of Bulkhead."""

import contextlib
import datetime
import decimal
import itertools
import uuid

from django.db import Error, connection, models, transaction
from django.utils import timezone

NUMBERS = itertools.count(1000)
MOMENT = timezone.make_aware(datetime.datetime(2020, 1, 1), datetime.UTC)
# The first match applies.
VALUES = {
    models.BooleanField: lambda _number: True,
    models.IntegerField: lambda number: number % 30000 + 1,
    models.FloatField: float,
    models.DecimalField: lambda number: decimal.Decimal(number % 10),
    models.DateTimeField: lambda number: MOMENT + datetime.timedelta(seconds=number),
    models.DateField: lambda number: MOMENT.date() + datetime.timedelta(days=number),
    models.TimeField: lambda _number: MOMENT.time(),
    models.DurationField: lambda number: datetime.timedelta(seconds=number),
    models.UUIDField: lambda number: uuid.UUID(int=number),
    models.JSONField: lambda number: {"number": number},
    models.BinaryField: lambda number: b"%d" % number,
    models.GenericIPAddressField: lambda _number: "192.0.2.1",
}


def failures(releases, tables=None):
    """What fails while these releases, a registry of models by name, share the database. Changes nothing.

    Each writes rows of its `tables` and of those that they refer to. Each then reads, saves and deletes them.
    """
    errors = []
    for (writer, own), is_full in itertools.product(releases.items(), (False, True)):
        with rolled_back():
            rows = Rows(is_full)
            for model in concrete(own):
                if tables is None or model._meta.db_table in tables:
                    with attempt(errors, f"{writer} inserts {model._meta.label}"):
                        rows.insert_two(model)
            for user, registry in releases.items():
                for model in concrete(registry):
                    if keys := rows.keys.get(model._meta.db_table):
                        what = f"{user} uses {model._meta.label} of {writer}"
                        with attempt(errors, what), rolled_back():
                            use(model, keys, own, releases.values() if len(releases) > 1 else ())
    return list(dict.fromkeys(errors))


def use(model, keys, writer, registries):
    twins = (other for other in concrete(writer) if other._meta.db_table == model._meta.db_table)
    written = {field.column for twin in twins for field in stored(twin)}
    required = [field for field in stored(model) if not field.null and field.column not in written]
    rows = list(model._base_manager.filter(pk__in=keys))
    assert len(rows) == len(keys), "rows are missing"
    for row in rows:
        empty = [field.name for field in required if row.__dict__[field.attname] is None]
        assert not empty, f"required fields are NULL: {empty}"
    rows[0].save_base()
    with contextlib.suppress(models.ProtectedError, models.RestrictedError):  # the release's own rule
        model._base_manager.filter(pk__in=keys).delete()
    connection.check_constraints()
    for other in itertools.chain.from_iterable(map(concrete, registries)):
        for field in stored(other):
            if must_resolve(field) and field.related_model._meta.db_table == model._meta.db_table:
                targets = field.related_model._base_manager.values(field.target_field.attname)
                referring = other._base_manager.filter(**{f"{field.attname}__isnull": False})
                dangling = referring.exclude(**{f"{field.attname}__in": targets})
                assert not dangling.exists(), f"{field} refers to a deleted row"


def must_resolve(field):
    """False for a reference that outlives its row by design, as those of an audit log do."""
    return field.is_relation and (field.db_constraint or field.remote_field.on_delete != models.DO_NOTHING)


class Rows:
    """With `is_full`, they have a value in every field. Otherwise they rely on defaults and NULL."""

    def __init__(self, is_full):
        self.is_full, self.keys = is_full, {}

    def insert_two(self, model):
        """Two, because a constant that the database fills in may have to be unique."""
        for _ in range(2):
            created = []
            try:
                with transaction.atomic():
                    self.insert(model, (), created)
                    connection.check_constraints()
            except Error as error:
                checks = (rule for row in created for rule in row._meta.constraints)
                if not any(
                    isinstance(rule, models.CheckConstraint) and rule.name in str(error) for rule in checks
                ):
                    raise
            else:
                for row in created:
                    self.keys.setdefault(row._meta.db_table, []).append(row.pk)

    def insert(self, model, children, created):
        row, path = model(), (*children, model)
        for field in stored(model):
            is_optional = field.null and (not self.is_full or (field.is_relation and bool(children)))
            if is_optional or isinstance(field, models.AutoField):
                continue
            if not field.is_relation:
                if self.is_full or not field.has_default() or is_unique(field):
                    row.__dict__[field.attname] = value(field)  # an ImageField would open the file
            elif not field.remote_field.parent_link:
                setattr(row, field.name, self.insert(field.related_model, path, created))
        created.append(row)
        row.save_base()
        return row


def value(field):
    number = next(NUMBERS)
    if field.choices and not is_unique(field):
        return field.flatchoices[-1][0]
    if isinstance(field, models.JSONField) and field.has_default():  # its subclass may require that structure
        return field.get_default()
    for kind, make in VALUES.items():
        if isinstance(field, kind):
            return make(number)
    if field.get_internal_type() in ("CharField", "SlugField", "TextField", "FileField"):
        return str(number).zfill(min(field.max_length or 0, 300))[-(field.max_length or 0) :]
    return field.get_default()


def is_unique(field):
    options = field.model._meta
    groups = (*options.unique_together, *(getattr(rule, "fields", ()) for rule in options.constraints))
    return field.unique or any(field.name in group for group in groups)


def stored(model):
    return [field for field in model._meta.concrete_fields if not getattr(field, "generated", False)]


def concrete(registry):
    """With the tables of many-to-many fields."""
    every = registry.get_models(include_auto_created=True)
    return [model for model in every if model._meta.managed and not model._meta.proxy]


@contextlib.contextmanager
def rolled_back():
    with transaction.atomic():
        yield
        transaction.set_rollback(True)


@contextlib.contextmanager
def attempt(errors, what):
    try:
        yield
    except Exception as error:
        errors.append(f"{what}: {error!r:.200}")
