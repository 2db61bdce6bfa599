from django.db import migrations, models


def primary_key():
    return "id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")


class Migration(migrations.Migration):
    initial = True
    operations = (
        migrations.CreateModel("Row", [primary_key(), ("number", models.BigIntegerField())]),
        migrations.CreateModel("Photo", [primary_key(), ("image", models.ImageField(upload_to="photos"))]),
    )
