"""Libraries and transactions in a Wagtail site. test_image_libraries.py runs these with each storage."""

# ruff: noqa: PT027 - that Python has only unittest

import io
import os
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from django.contrib.auth.models import User
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.db import DatabaseError, connection, transaction
from django.test import Client
from easy_thumbnails.files import get_thumbnailer
from filer.models import Image as FilerImage
from imagekit import ImageSpec
from imagekit.cachefiles import ImageCacheFile
from imagekit.processors import ResizeToFill
from PIL import Image as Pillow
from sorl.thumbnail import get_thumbnail
from sorl.thumbnail.images import deserialize_image_file
from wagtail.images.models import Image


def photo(color="red"):
    buffer = io.BytesIO()
    Pillow.new("RGB", (200, 200), color).save(buffer, "PNG")
    return ContentFile(buffer.getvalue(), "photo.png")


def stored(name):
    return Pillow.open(default_storage.open(name))


class Libraries(unittest.TestCase):
    def test_wagtail_editor_uploads_two_photos_with_one_name(self):
        client = Client(headers={"host": "shop.example"})
        client.force_login(User.objects.create_superuser(os.urandom(8).hex()))
        assert client.get("/").status_code == 200
        for color in ((255, 0, 0), (0, 0, 255)):
            assert client.post("/admin/images/add/", {"title": "a", "file": photo(color)}).status_code == 302
            rendition = stored(Image.objects.latest("id").get_rendition("fill-20x10").file.name)
            assert (rendition.size, rendition.getpixel((0, 0))) == ((20, 10), color)
        assert client.get("/admin/images/", {"q": "a"}).status_code == 200

    def test_filer(self):
        image = FilerImage.objects.create(file=photo(), original_filename="photo.png")
        assert stored(image.file.name).size == (200, 200)
        assert stored(get_thumbnailer(image.file).get_thumbnail({"size": (20, 20)}).name).size == (20, 20)

    def test_sorl_thumbnail(self):
        name = default_storage.save(f"{os.urandom(8).hex()}.png", photo())
        thumbnail = get_thumbnail(name, "20x20")
        assert stored(thumbnail.name).size == (20, 20)
        assert get_thumbnail(name, "20x20").name == thumbnail.name
        assert deserialize_image_file(thumbnail.serialize()).exists()

    def test_imagekit(self):
        class Thumbnail(ImageSpec):
            processors = (ResizeToFill(20, 10),)

        file = ImageCacheFile(Thumbnail(source=Image.objects.create(title="a", file=photo()).file))
        file.generate()
        assert stored(file.name).size == (20, 10)


class Transactions(unittest.TestCase):
    def test_concurrent_saves_while_a_transaction_has_the_only_pooled_connection(self):
        def save(number):
            return default_storage.save("race", ContentFile(b"%d" % number))

        with transaction.atomic(), ThreadPoolExecutor() as pool:
            User.objects.count()
            others = pool.map(save, range(1, 4))
            names = [save(0), *others]
        assert "race" in names
        assert [int(default_storage.open(name).read()) for name in names] == [0, 1, 2, 3]

    def test_save_outlasts_a_broken_transaction_and_a_lost_connection(self):
        for name, query in (("broken", "1 / 0"), ("lost", "pg_terminate_backend(pg_backend_pid())")):
            with transaction.atomic(), mock.patch("bulkhead_storage._RENEW_SECONDS", 0):
                self.assertRaises(DatabaseError, connection.cursor().execute, f"SELECT {query}")
                transaction.set_rollback(True)
                assert default_storage.save(name, photo()) == name
            assert stored(name).size == (200, 200)

    @unittest.skipUnless("UPLOADS_S3_OPTIONS" in os.environ, "a disk is fast")
    def test_slow_upload_keeps_its_transaction_open(self):
        class Slow(io.BytesIO):
            def read(self, *args):
                time.sleep(2)
                return super().read(*args)

        with transaction.atomic(), mock.patch("bulkhead_storage._RENEW_SECONDS", 1):
            connection.cursor().execute("SET LOCAL idle_in_transaction_session_timeout = '9s'")
            default_storage.save("slow", Slow(bytes(40_000_000)))
            assert connection.is_usable()
