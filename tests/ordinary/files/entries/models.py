from django.db import models


class Row(models.Model):
    number = models.BigIntegerField()


class Photo(models.Model):
    image = models.ImageField(upload_to="photos")
