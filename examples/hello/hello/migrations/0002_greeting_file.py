from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = (("hello", "0001_initial"),)
    operations = (
        migrations.AddField("greeting", "file", models.FileField(blank=True, db_default="", upload_to="")),
    )
