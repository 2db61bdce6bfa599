"""A user logs in and uploads images."""

import re
import secrets
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.cookies import SimpleCookie

from urllib3 import encode_multipart_formdata

from bulkhead.config import inventory
from bulkhead.status.outside import Connection, client_context
from tests.lab_operator import healthy_status, on

NAME = "journal.example"


class User:
    def __init__(self, cluster):
        self._context, self._cookies = client_context(cluster), SimpleCookie()

    def request(self, address, path, form=None):
        cookies = "; ".join(f"{name}={cookie.value}" for name, cookie in self._cookies.items())
        headers, body = {"Host": NAME, "Origin": f"https://{NAME}", "Cookie": cookies}, None
        if form:
            token = re.search(rb'csrfmiddlewaretoken" value="(\w+)', self.request(address, path)[1])[1]
            body, headers["Content-Type"] = encode_multipart_formdata({**form, "csrfmiddlewaretoken": token})
        with closing(Connection(address, NAME, self._context, timeout_seconds=30)) as connection:
            connection.request("POST" if form else "GET", path, body, headers)
            response = connection.getresponse()
            assert response.status == (302 if form else 200)
            for cookie in response.headers.get_all("Set-Cookie", []):
                self._cookies.load(cookie)
            return response.getheader("Location"), response.read()


def test_simultaneous_uploads_with_one_name_are_all_kept():
    healthy_status()
    cluster, name, password = inventory.load(), secrets.token_hex(4), secrets.token_hex()
    manage = f"/usr/local/lib/bulkhead/release run env DJANGO_SUPERUSER_PASSWORD={password} python manage.py"
    on("host1", f"{manage} createsuperuser --noinput --username {name} --email {name}@{NAME}")
    user, addresses = User(cluster), cluster.public_addresses
    user.request(addresses[0], "/accounts/login/")
    user.request(addresses[0], "/accounts/login/", {"username": name, "password": password})
    images = [b"P5 1000 1000 255\n" + bytes([shade]) * 10**6 for shade in range(6)]

    def upload(address, image):
        return user.request(address, "/photos", {"image": (f"{name}.pgm", image)})[0]

    with ThreadPoolExecutor(len(images)) as pool:
        urls = list(pool.map(upload, addresses * 2, images))
    assert [images.index(user.request(addresses[0], url)[1]) for url in urls] == [*range(6)]
    assert sum(f"/{name}.pgm" in url for url in urls) == 1
