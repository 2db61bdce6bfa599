"""The probe finds what plain `migrate` breaks. Otherwise the other tests could not fail."""

import pytest

from tests.scenario import only_long


@only_long
@pytest.mark.parametrize(
    ("operations", "failure"),
    [
        ('AddField("item", "sold", BooleanField(default=False))', "r0 inserts shop.Item"),
        ('RemoveField("item", "code")', "r0 uses shop.Item of r1"),
        ('Model("Review", item=ForeignKey("shop.Item", CASCADE))', "r0 uses shop.Item of r1"),
        ('AlterField("item", "name", CharField(max_length=5))', "r0 inserts shop.Item"),
    ],
)
def test_plain_migrate_breaks_the_running_release(project, operations, failure):
    release = project.release(operations)
    project.run(release, "manage.py", "migrate")
    assert project.failures(release) == []
    assert failure in [line.partition(":")[0] for line in project.failures("r0", release)]
