"""Which migrations the plan of a deploy warns of."""

import pytest

from bulkhead.operations.commands.deploy.migrations import new_lines
from bulkhead.operations.releases.migration_risks import risks


@pytest.mark.parametrize(
    ("operations", "expected"),
    [
        ("migrations.RemoveField(model_name='order', name='note')", ["BREAKS"]),
        ("RenameField('order', 'note', 'text')", ["BREAKS"]),
        ("AddField('order', 'paid', models.BooleanField(default=False))", ["BREAKS"]),
        ("AddField('order', 'paid', models.BooleanField(db_default=False))", []),
        ("AddField('order', 'shop', models.ForeignKey(null=True))", ["LOCKS"]),
        ("AddField('order', 'tags', models.ManyToManyField())", []),
        ("AddIndex(model_name='order'), AddIndexConcurrently(model_name='order')", ["LOCKS"]),
        ("CreateModel(name='Order'), AddIndex(model_name='order')", []),
        ("SeparateDatabaseAndState(state_operations=[RemoveField('order', 'note')])", []),
        ("RunSQL(['alter table a drop column b', 'create index on a (c)'])", ["BREAKS", "LOCKS"]),
        ("RunSQL('CREATE INDEX  CONCURRENTLY i ON a (c)', 'DROP TABLE a')", []),
    ],
)
def test_risky_operations_are_named(operations, expected):
    assert [risk.split()[0] for risk in risks(f"operations = [{operations}]".encode())] == expected


def test_plan_has_only_the_risks_of_new_migrations_of_existing_apps():
    files = ["blog/migrations/2.py", "shop/migrations/1.py", "shop/migrations/2.py"]
    lines = new_lines(files, files[1:2], dict.fromkeys(files, ("risk",)))
    assert [line.split()[-1] for line in lines] == [files[0], files[2], "risk"]
