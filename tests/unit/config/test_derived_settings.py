"""The names that libraries read, and aliases. `test_libraries.py` has the libraries themselves read them."""

from bulkhead.config.description.derived_settings import derived_settings, direct_settings

DATABASE = {
    "DATABASE_HOST": "192.0.2.102",
    "DATABASE_PORT": "5432",
    "DATABASE_NAME": "shop",
    "DATABASE_USER": "shop",
    "DATABASE_SSLMODE": "verify-full",
    "DATABASE_SSLROOTCERT": "/etc/bulkhead/pki/ca.crt",
}
BROKER = {
    "BROKER_ADDRESSES": "192.0.2.102:5671,192.0.2.31:5671",
    "BROKER_USER": "shop",
    "BROKER_VHOST": "shop",
}
SECRETS = {"DATABASE_PASSWORD": "a/b", "BROKER_PASSWORD": "c;d"}
CACHE = {"address": "192.0.2.102", "port": 6379, "user": "shop", "password": "e@f"}


def test_urls_have_the_server_login_and_ca() -> None:
    assert derived_settings({**DATABASE, **BROKER}, SECRETS, {}) == {
        "DATABASE_URL": "postgresql://shop:a%2Fb@192.0.2.102:5432/shop"
        "?sslmode=verify-full&sslrootcert=/etc/bulkhead/pki/ca.crt",
        "CELERY_BROKER_URL": "amqps://shop:c%3Bd@192.0.2.102:5671/shop;amqps://shop:c%3Bd@192.0.2.31:5671/shop",
    }


def test_no_broker_url_without_brokers() -> None:
    assert list(derived_settings(DATABASE, SECRETS, {})) == ["DATABASE_URL"]


def test_a_cache_has_a_url_and_its_parts() -> None:
    settings = derived_settings({"CACHE_PORT": "1"}, {}, {"REDIS_HOST": "CACHE_HOST"}, cache=CACHE)
    assert settings == {
        "CACHE_URL": "rediss://shop:e%40f@192.0.2.102:6379/0",
        "CACHE_HOST": "192.0.2.102",
        "CACHE_USER": "shop",
        "CACHE_PASSWORD": "e@f",
        "REDIS_HOST": "192.0.2.102",
    }


def test_an_alias_gives_a_derived_or_secret_setting_another_name() -> None:
    aliases = {"DB_PASSWORD": "DATABASE_PASSWORD", "PGHOST": "DATABASE_HOST", "DJANGO_DB": "DATABASE_URL"}
    settings = derived_settings(DATABASE, SECRETS, aliases)
    assert (settings["DB_PASSWORD"], settings["PGHOST"]) == ("a/b", "192.0.2.102")
    assert settings["DJANGO_DB"] == settings["DATABASE_URL"]


def test_the_applications_own_url_wins() -> None:
    own = {"CELERY_BROKER_URL": "redis://cache.example"}
    secrets = {**SECRETS, "DATABASE_URL": "postgis://elsewhere"}
    settings = derived_settings({**DATABASE, **BROKER, **own}, secrets, {"DB": "DATABASE_URL"})
    assert settings == {"DB": "postgis://elsewhere"}


def test_an_ipv6_address_is_in_brackets() -> None:
    settings = derived_settings(
        {**DATABASE, "DATABASE_HOST": "2001:db8::2"}, SECRETS, {}, database_scheme="postgis"
    )
    assert str(settings["DATABASE_URL"]).startswith("postgis://shop:a%2Fb@[2001:db8::2]:5432/shop?")


def test_commands_connect_directly_under_every_name() -> None:
    pooled = {**DATABASE, "DATABASE_PORT": "6432", "DATABASE_DIRECT_PORT": "5432", "QUEUES": "default"}
    aliases = {"DB": "DATABASE_URL", "DB_PORT": "DATABASE_PORT", "DB_USER": "DATABASE_USER"}
    url = derived_settings(pooled, SECRETS, {})["DATABASE_DIRECT_URL"]
    assert direct_settings(pooled, SECRETS, aliases, {"DATABASE_PORT": "5432"}) == {
        "DATABASE_PORT": "5432",
        "DATABASE_URL": url,
        "DB": url,
        "DB_PORT": "5432",
    }
