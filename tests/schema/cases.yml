---
# Each case is a list of steps. It starts with release r0: FIRST and ROWS of project.py.
#   given      migrations that plain `migrate` has applied, as the next release
#   deploy     the next release: the current one with these migrations, each a list of operations
#   redeploy   an earlier release, with its migrate command
#   rollback   an earlier release, without it
#   way        of the plan, or a list of those that are correct. Unless it is pause, both releases must work
#   loses      whether the step needs consent to lose data
#   sql        runs before the step, or alone
#   rows       queries, and their results after the step

# Adding
no migration:
  - {deploy: [], way: ready}
add a field with a constant default, roll back, and deploy again:
  - deploy: ['AddField("item", "sold", BooleanField(default=False))']
    way: live
  - sql: UPDATE shop_item SET sold = true WHERE id = 1
    rollback: r0
    way: ready
  - sql: INSERT INTO shop_item (name, price, note) VALUES ('cog', 3, '')
    redeploy: r1
    way: ready
    rows: {SELECT sold FROM shop_item ORDER BY id: [t, f, f]}
add fields with constant defaults of each type:
  - deploy:
      - |
        AddField("item", "text", CharField(max_length=40, default="it's 100% %s \\ $$ ;")),
        AddField("item", "blank", TextField(blank=True)),
        AddField("item", "amount", DecimalField(max_digits=5, decimal_places=2, default="1.50")),
        AddField("item", "count", PositiveIntegerField(default=0, db_index=True, db_column='Order')),
        AddField("item", "day", DateField(default=datetime.date(2020, 1, 2))),
        AddField("item", "optional", IntegerField(null=True)),
    way: live
  - sql: INSERT INTO shop_item (name, price, note) VALUES ('cog', 3, '')
    rows: {"SELECT DISTINCT text, blank, amount, day FROM shop_item": ["it's 100% %s \\ $$ ;||1.50|2020-01-02"]}
add a JSON field whose default is dict:
  - {deploy: ['AddField("item", "extra", JSONField(default=dict))'], way: live}
add an optional field with a default:
  - {deploy: ['AddField("item", "rank", IntegerField(null=True, default=7))'], way: live}
add a field with a callable default:
  - {deploy: ['AddField("item", "token", UUIDField(default=uuid.uuid4))'], way: pause}
add a field with a one-off default:
  - {deploy: ['AddField("item", "size", IntegerField(default=1), preserve_default=False)'], way: pause}
add a unique field with a constant default:
  - sql: DELETE FROM shop_item WHERE id = 2
    deploy: ['AddField("item", "sku", CharField(max_length=9, default="x", unique=True))']
    way: pause
add a field with a default and then make it unique together:
  - deploy:
      - AddField("item", "shelf", IntegerField(default=0))
      - AlterUniqueTogether("item", {("shelf", "name")})
    way: pause
add a required field without a default to an empty table:
  - {sql: DELETE FROM shop_item, deploy: ['AddField("item", "size", IntegerField())'], way: pause}
add a field and change its default in the same deploy:
  - deploy:
      - AddField("item", "size", IntegerField(default=1))
      - AlterField("item", "size", IntegerField(default=2))
    way: live
add an optional field and make it required in the same deploy:
  - deploy:
      - AddField("item", "size", IntegerField(null=True))
      - AlterField("item", "size", IntegerField(default=2))
    way: [live, pause]
add a field and rename it in the same deploy:
  - deploy: ['AddField("item", "size", IntegerField(default=1))', 'RenameField("item", "size", "width")']
    way: [live, pause]
add a model:
  - {deploy: ['Model("Shelf", name=SlugField(unique=True), size=PositiveIntegerField())'], way: live}
add a model that refers to an existing one:
  - {deploy: ['Model("Review", item=ForeignKey("shop.Item", CASCADE))'], way: [live, pause]}
add a foreign key:
  - {deploy: ['AddField("item", "owner", ForeignKey("shop.Customer", SET_NULL, null=True))'], way: [live, pause]}
add a many-to-many field:
  - {deploy: ['AddField("item", "fans", ManyToManyField("shop.Customer"))'], way: [live, pause]}
add and remove an index:
  - {deploy: ['AddIndex("item", Index(fields=["name"], name="by_name"))'], way: live}
  - {deploy: ['RemoveIndex("item", "by_name")'], way: live}
add an index concurrently:
  - {deploy: ['AddIndexConcurrently("item", Index(fields=["name"], name="by_name"))  # not atomic'], way: live}

# Removing
remove fields, roll back, and deploy again:
  - deploy: ['RemoveField("item", "note"), RemoveField("item", "code")']
    way: live
  - sql: INSERT INTO shop_item (name, price) VALUES ('cog', 3)
    rollback: r0
    way: [ready, live]
    rows: {"SELECT note, code FROM shop_item ORDER BY id": [heavy|1, light|, none|]}
  - {redeploy: r1, way: [ready, live]}
remove required fields without a default:
  - {deploy: ['RemoveField("item", "name"), RemoveField("item", "price")'], way: live}
make a field optional and remove it in the same deploy:
  - deploy: ['AlterField("item", "name", CharField(max_length=50, null=True)), RemoveField("item", "name")']
    way: live
remove a unique field with a default:
  - given: ['AlterField("item", "note", CharField(max_length=50, default="none", unique=True))']
  - {deploy: ['RemoveField("item", "note")'], way: [live, pause]}
remove a field that SQL has made unique:
  - given: ['RunSQL("CREATE UNIQUE INDEX one_name ON shop_item (lower(name))")']
  - {deploy: ['RemoveField("item", "name")'], way: [live, pause]}
remove a field that a check requires:
  - given: ['AddConstraint("item", Check("positive", price__gt=0))']
  - {deploy: ['RemoveConstraint("item", "positive"), RemoveField("item", "price")'], way: [live, pause]}
remove an optional foreign key:
  - given: ['AddField("item", "owner", ForeignKey("shop.Customer", SET_NULL, null=True))']
  - {deploy: ['RemoveField("item", "owner")'], way: [live, pause]}
remove a required foreign key:
  - given: ['AddField("item", "owner", ForeignKey("shop.Customer", CASCADE, default=1), preserve_default=False)']
  - {deploy: ['RemoveField("item", "owner")'], way: [live, pause]}
remove a many-to-many field:
  - given: ['AddField("item", "fans", ManyToManyField("shop.Customer"))']
  - {deploy: ['RemoveField("item", "fans")'], way: [live, pause]}
remove a model and roll back:
  - {deploy: ['DeleteModel("Customer")'], way: live}
  - {rollback: r0, way: [ready, live], rows: {SELECT name FROM shop_customer: [Ada]}}
remove a model that refers to one that stays:
  - given: ['Model("Review", item=ForeignKey("shop.Item", CASCADE))']
  - {sql: INSERT INTO shop_review (item_id) VALUES (1), deploy: ['DeleteModel("Review")'], way: [live, pause]}
remove a field that the last deploy has added:
  - {deploy: ['AddField("item", "sold", BooleanField(default=False))'], way: live}
  - {deploy: ['RemoveField("item", "sold")'], way: live}
  - {rollback: r1, way: ready}
  - {redeploy: r2, way: ready}
  - {deploy: [], way: ready}
the deploy after the next drops what was kept:
  - {deploy: ['RemoveField("item", "code"), AddField("item", "sold", BooleanField(default=False))'], way: live}
  - {deploy: [], way: ready, rows: {"SELECT to_regclass('bulkhead_pending') IS NULL": [t]}}
  - {rollback: r0, way: unfit}

# Names that something kept holds
reuse the name of a kept column:
  - {deploy: ['RemoveField("item", "note")'], way: live}
  - deploy: ['AddField("item", "note", IntegerField(default=5))']
    way: [live, pause]
    rows: {SELECT note FROM shop_item: ["5", "5"]}
reuse the name of a column in the same deploy:
  - deploy: ['RemoveField("item", "note")', 'AddField("item", "note", CharField(max_length=50, default="none"))']
    way: pause
    rows: {SELECT note FROM shop_item: [none, none]}
rename a field to the name of a kept column:
  - {deploy: ['RemoveField("item", "note")'], way: live}
  - {deploy: ['RenameField("item", "name", "note")'], way: pause, rows: {SELECT min(note) FROM shop_item: [anvil]}}
reuse the name of a kept table:
  - {deploy: ['DeleteModel("Customer")'], way: live}
  - {deploy: ['Model("Customer", age=IntegerField())'], way: [live, pause], rows: {TABLE shop_customer: []}}
reuse the name of a kept table's index:
  - given: ['AddIndex("customer", Index(fields=["name"], name="by_name"))']
  - deploy: ['DeleteModel("Customer")', 'AddIndex("item", Index(fields=["name"], name="by_name"))']
    way: [live, pause]
rename a model that has a kept column and a kept default:
  - {deploy: ['RemoveField("item", "note"), AddField("item", "sold", BooleanField(default=False))'], way: live}
  - {deploy: ['RenameModel("Item", "Product"), RenameField("product", "sold", "gone")'], way: pause}
change the type of a column that has a kept default:
  - {deploy: ['AddField("item", "size", CharField(max_length=5, default="1"))'], way: live}
  - {deploy: ['AlterField("item", "size", IntegerField(default=1))'], way: pause}
remove a model that has a kept column:
  - {deploy: ['RemoveField("item", "note")'], way: live}
  - {deploy: ['DeleteModel("Item")'], way: live}

# Data steps
add, copy and remove:
  - deploy:
      - AddField("item", "title", CharField(max_length=50, default=""))
      - Update(title=F("name"))
      - RemoveField("item", "name")
    way: pause
    rows: {SELECT title FROM shop_item ORDER BY id: [anvil, bolt]}
add and copy with SQL:
  - deploy: ['AddField("item", "title", TextField(null=True)), RunSQL("UPDATE shop_item SET title = name")']
    way: pause
copy after the deploy that has added the field:
  - {deploy: ['AddField("item", "title", TextField(null=True))'], way: live}
  - {deploy: ['Update(title=F("name"))'], way: pause}
rename a column with SQL that Django's state does not see:
  - deploy:
      - |
        SeparateDatabaseAndState(
            [RunSQL("ALTER TABLE shop_item RENAME name TO title")], [RenameField("item", "name", "title")])
    way: pause
drop a column in two deploys by hand:
  - {deploy: ['SeparateDatabaseAndState([], [RemoveField("item", "code")])'], way: live}
  - {deploy: ['RunSQL("ALTER TABLE shop_item DROP code")'], way: [live, pause]}
a rollback across a data step needs consent:
  - deploy:
      - |
        AddField("item", "title", CharField(max_length=50, default="")),
        RunSQL("UPDATE shop_item SET title = name", "UPDATE shop_item SET name = title"),
        AlterField("item", "name", CharField(max_length=50, default="")),
      - RemoveField("item", "name")
    way: pause
  - {rollback: r0, way: [pause, unfit], loses: true}

# Changing
rename a field, roll back, and deploy again:
  - {deploy: ['RenameField("item", "name", "title")'], way: pause}
  - sql: INSERT INTO shop_item (title, price, note) VALUES ('cog', 3, '')
    rollback: r0
    way: pause
    rows: {SELECT name FROM shop_item ORDER BY id: [anvil, bolt, cog]}
  - {redeploy: r1, way: pause, rows: {SELECT title FROM shop_item ORDER BY id: [anvil, bolt, cog]}}
a rollback of a rename leaves added columns and tables:
  - deploy:
      - RenameField("item", "name", "title"), AddField("item", "sold", BooleanField(default=False))
      - Model("Shelf", name=TextField())
    way: pause
  - sql: UPDATE shop_item SET sold = true; INSERT INTO shop_shelf (name) VALUES ('top')
    rollback: r0
    way: pause
  - {redeploy: r1, way: pause, rows: {SELECT sold FROM shop_item: [t, t], SELECT name FROM shop_shelf: [top]}}
roll a rename back and forth without the migrate command:
  - {deploy: ['RenameModel("Item", "Product")'], way: pause}
  - {rollback: r0, way: pause}
  - {rollback: r1, way: pause, rows: {SELECT count(*) FROM shop_product: ["2"]}}
deploy a commit that reverts a rename:
  - {deploy: ['RenameField("item", "name", "title")'], way: pause}
  - {redeploy: r0, way: pause, rows: {SELECT min(name) FROM shop_item: [anvil]}}
  - {deploy: ['RenameField("item", "name", "label")'], way: pause, rows: {SELECT min(label) FROM shop_item: [anvil]}}
deploy a commit that reverts an added field:
  - {deploy: ['AddField("item", "sold", BooleanField(default=False))'], way: live}
  - {redeploy: r0, way: [ready, live]}
  - {deploy: [], way: ready}
  - {deploy: [], way: ready}
deploy a commit that reverts a removed field:
  - {deploy: ['RemoveField("item", "note")'], way: live}
  - {redeploy: r0, way: [ready, live]}
  - {deploy: [], way: ready}
  - {deploy: [], way: ready, rows: {SELECT note FROM shop_item ORDER BY id: [heavy, light]}}
add the same field with another migration after a rollback:
  - {deploy: ['AddField("item", "sold", BooleanField(default=False))'], way: live}
  - {rollback: r0, way: ready}
  - {deploy: ['AddField("item", "sold", BooleanField(default=True))'], way: [live, pause]}
roll back a required field that has no default:
  - {deploy: ['AddField("item", "token", UUIDField(default=uuid.uuid4))'], way: pause}
  - {rollback: r0, way: [live, pause]}
  - {sql: "INSERT INTO shop_item (name, price, note) VALUES ('cog', 3, '')", redeploy: r1, way: [live, pause]}
roll back a new foreign key:
  - {deploy: ['Model("Review", item=ForeignKey("shop.Item", CASCADE))'], way: [live, pause]}
  - {sql: "INSERT INTO shop_review (item_id) VALUES (1), (2)", rollback: r0, way: [ready, live, pause]}
  - sql: DELETE FROM shop_item WHERE id = 1
    redeploy: r1
    way: [ready, live, pause]
    rows: {SELECT count(*) FROM shop_review WHERE item_id = 2: ["1"]}
add a constraint, roll back, and deploy again:
  - {deploy: ['AddConstraint("item", Check("positive", price__gt=0))'], way: pause}
  - {rollback: r0, way: [live, pause]}
  - sql: INSERT INTO shop_item (name, price, note) VALUES ('gift', 0, ''); DELETE FROM shop_item WHERE price = 0
    redeploy: r1
    way: pause
make a number positive, and then optional:
  - {deploy: ['AlterField("item", "price", PositiveIntegerField())'], way: pause}
  - {deploy: ['AlterField("item", "price", PositiveIntegerField(null=True))'], way: live}
make a field unique:
  - {deploy: ['AlterField("item", "name", CharField(max_length=50, unique=True))'], way: pause}
make a field required and roll back:
  - {deploy: ['AlterField("item", "code", CharField(max_length=20, default=""))'], way: pause}
  - {rollback: r0, way: [live, pause]}
change only what the database does not see:
  - deploy:
      - |
        AlterField("item", "note", CharField(max_length=50, default="other", help_text="100%")),
        AlterModelOptions("item", {"ordering": ["name"]}),
    way: live
rename a field but not its column:
  - deploy:
      - AlterField("item", "name", CharField(max_length=50, db_column="name")), RenameField("item", "name", "title")
    way: live
widen a field:
  - {deploy: ['AlterField("item", "name", CharField(max_length=200))'], way: [live, pause]}
change a type, whose rollback needs consent:
  - {deploy: ['AlterField("item", "code", IntegerField(null=True))'], way: pause}
  - {rollback: r0, way: [pause, unfit], loses: true}
narrow a field whose values fit:
  - {deploy: ['AlterField("item", "name", CharField(max_length=5))'], way: pause}
narrow a text so that it cuts values:
  - given: ['AlterField("item", "name", TextField())']
  - deploy: ['AlterField("item", "name", CharField(max_length=4))']
    way: pause
    loses: true
    rows: {SELECT name FROM shop_item ORDER BY id: [anvi, bolt]}
rename a text and then narrow it:
  - given: ['AlterField("item", "name", TextField())']
  - deploy: ['RenameField("item", "name", "title")', 'AlterField("item", "title", CharField(max_length=4))']
    way: pause
    loses: true
round decimals that were text:
  - sql: UPDATE shop_item SET code = '1.25'
    deploy: ['AlterField("item", "code", DecimalField(max_digits=9, decimal_places=1, null=True))']
    way: pause
    loses: true
values that do not convert:
  - {deploy: ['AlterField("item", "name", IntegerField())'], way: unfit}
change the type of a key that others refer to:
  - given:
      - Model("Review", item=ForeignKey("shop.Item", CASCADE)), Model("Photo", item=ForeignKey("shop.Item", CASCADE))
  - {deploy: ['DeleteModel("Photo")'], way: live}
  - {deploy: ['AlterField("item", "id", BigAutoField(primary_key=True))'], way: pause}
  - {rollback: r2, way: ready}
swap the names of two fields and roll back:
  - deploy:
      - RenameField("item", "name", "spare"), RenameField("item", "note", "name"), RenameField("item", "spare", "note")
    way: pause
  - {rollback: r0, way: pause, rows: {SELECT min(name) FROM shop_item: [anvil]}}
  - {redeploy: r1, way: pause, rows: {SELECT min(name) FROM shop_item: [heavy]}}
rename a model with relations and roll back:
  - given:
      - AddField("item", "fans", ManyToManyField("shop.Customer"))
      - Model("Review", item=ForeignKey("shop.Item", CASCADE))
  - {deploy: ['RenameModel("Item", "Product")'], way: pause}
  - {rollback: r1, way: pause}
  - {redeploy: r2, way: pause}
replace a field with one of the same name and roll back:
  - deploy: ['RemoveField("item", "note"), AddField("item", "note", IntegerField(default=5))']
    way: pause
  - {rollback: r0, way: pause, rows: {SELECT min(note) FROM shop_item: [heavy]}}
  - {redeploy: r1, way: pause, rows: {SELECT min(note) FROM shop_item: ["5"]}}
replace a model with one of the same name and roll back:
  - {deploy: ['DeleteModel("Customer")', 'Model("Customer", age=IntegerField())'], way: pause}
  - {rollback: r0, way: pause, rows: {SELECT name FROM shop_customer: [Ada]}}
  - {redeploy: r1, way: pause, rows: {TABLE shop_customer: []}}
round decimals:
  - given: ['AlterField("item", "price", DecimalField(max_digits=9, decimal_places=2))']
  - sql: UPDATE shop_item SET price = 1.25
    deploy: ['AlterField("item", "price", DecimalField(max_digits=9, decimal_places=1))']
    way: pause
    loses: true
turn a time into a date:
  - given: ['AddField("item", "seen", DateTimeField(default=datetime.datetime(2020, 1, 1, 9, tzinfo=datetime.UTC)))']
  - {deploy: ['AlterField("item", "seen", DateField())'], way: pause, loses: true}

# Other output of makemigrations
add and remove timestamps:
  - deploy:
      - AddField("item", "created", DateTimeField(auto_now_add=True, default=timezone.now), preserve_default=False)
      - AddField("item", "updated", DateTimeField(auto_now=True))
    way: live
  - {deploy: ['RemoveField("item", "created"), RemoveField("item", "updated")'], way: live}
  - {rollback: r1, way: ready}
add and remove a child model:
  - deploy:
      - |
        CreateModel("Gift", [
            ("item_ptr", OneToOneField("shop.Item", CASCADE, auto_created=True, parent_link=True, primary_key=True)),
            ("paper", CharField(max_length=9)),
        ], bases=("shop.item",))
    way: pause
  - {deploy: ['DeleteModel("Gift")'], way: [live, pause]}
add and remove a proxy model:
  - {deploy: ['CreateModel("Offer", [], options={"proxy": True}, bases=("shop.item",))'], way: live}
  - {deploy: ['DeleteModel("Offer")'], way: live}
rename a table and roll back:
  - {deploy: ['AlterModelTable("item", "goods")'], way: pause}
  - {rollback: r0, way: pause}
order with respect to a parent, and stop that:
  - {given: ['AddField("item", "owner", ForeignKey("shop.Customer", CASCADE, null=True))']}
  - {deploy: ['AlterOrderWithRespectTo("item", "owner")'], way: [live, pause]}
  - {deploy: ['AlterOrderWithRespectTo("item", None)'], way: live}
rename an index and roll back:
  - {given: ['AddIndex("item", Index(fields=["name"], name="by_name"))']}
  - {deploy: ['RenameIndex("item", new_name="names", old_name="by_name")'], way: [live, pause]}
  - {rollback: r1, way: [ready, pause]}
remove a field of a unique pair:
  - {given: ['AlterUniqueTogether("item", {("name", "note")})']}
  - {deploy: ['AlterUniqueTogether("item", set()), RemoveField("item", "note")'], way: live}
make a field optional, and roll back:
  - {deploy: ['AlterField("item", "price", IntegerField(null=True))'], way: [live, pause]}
  - {rollback: r0, way: [ready, pause]}
replace the primary key:
  - sql: DELETE FROM shop_customer
    deploy:
      - |
        RemoveField("customer", "id"),
        AddField("customer", "key", UUIDField(primary_key=True, default=uuid.uuid4, serialize=False)),
    way: pause

# Django 5.0 and later
add and remove a field with a default in the database:
  - {deploy: ['AddField("item", "stock", IntegerField(db_default=3))'], way: live}
  - {deploy: ['RemoveField("item", "stock")'], way: live}
add a generated field, and remove it with its source:
  - deploy:
      - |
        AddField("item", "double", GeneratedField(
            expression=F("price") * 2, output_field=IntegerField(), db_persist=True))
    way: live
  - {deploy: ['RemoveField("item", "double"), RemoveField("item", "price")'], way: [live, pause]}
  - {deploy: [], way: ready}
change the source of a kept generated column:
  - given:
      - |
        AddField("item", "double", GeneratedField(
            expression=F("price") * 2, output_field=IntegerField(), db_persist=True))
  - {deploy: ['RemoveField("item", "double")'], way: live}
  - {deploy: ['AlterField("item", "price", BigIntegerField())'], way: pause}
