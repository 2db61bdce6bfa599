"""Which database the application uses, and what only that database knows."""

from __future__ import annotations

import importlib
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

from bulkhead.node.app_check.model import Finding, Site

_CONNECT_SECONDS = 5


def own_url(site: Site) -> Iterator[Finding]:
    cluster = site.environment.get("DATABASE_HOST")
    named = urlsplit(site.environment.get("DATABASE_URL", "")).hostname or cluster
    if cluster and named != cluster.strip("[]") and site.get("DATABASES.default.HOST") == cluster:
        message = "DATABASE_URL names another server, but DATABASES.default is the cluster's database"
        fix = "Take DATABASES.default from DATABASE_URL in the overlay, or remove your DATABASE_URL."
        yield Finding("database_url", "DATABASE_URL", message, fix, is_certain=True)


def current_site(site: Site) -> Iterator[Finding]:
    if not site.has_app("django.contrib.sites") or (number := site.get("SITE_ID")) is None:
        return
    model = importlib.import_module("django.contrib.sites.models").Site
    domain = "example.com"  # what `migrate` creates
    if model._meta.db_table in _connection().introspection.table_names():
        domain = model.objects.filter(pk=number).values_list("domain", flat=True).first() or domain
    if domain == "example.com":
        name = next(iter(site.names), "YOUR_DOMAIN")
        update = f"Site.objects.filter(pk={number}).update(domain='{name}', name='{name}')"
        yield Finding(
            "site_address",
            "SITE_ID",
            "the domain of django.contrib.sites is example.com, so links in mail and sitemaps are broken",
            "After the deploy, run: bulkhead app.run python manage.py shell -c "
            f'"from django.contrib.sites.models import Site; {update}"',
        )


def _connection() -> Any:
    connection = importlib.import_module("django.db").connection
    if connection.vendor == "postgresql":
        connection.settings_dict["OPTIONS"].setdefault("connect_timeout", _CONNECT_SECONDS)
    return connection
