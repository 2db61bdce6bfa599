"""Settings of build commands, which have no real secret."""

from typing import Any
from urllib.parse import urlsplit

from bulkhead.config.description.application import parse
from bulkhead.config.description.placeholders import placeholders


def placeholders_of(varying: dict[str, object] | None = None, **parts: Any) -> dict[str, str]:
    application, problems = parse({"name": "shop", "source": "shop", "wsgi": "shop:app", **parts})
    assert application, problems
    return placeholders(application, varying or {})


def test_placeholders_match_the_type_of_each_setting() -> None:
    values = placeholders_of(
        {"PORT_OF_MAIL": 25, "DEBUG": "no", "SITE_URL": "https://shop.example.com/", "HOSTS": '["a"]'},
        secrets=["DJANGO_SECRET_KEY", "PAYMENT_URL"],
        aliases={"DB_PASSWORD": "DATABASE_PASSWORD", "REDIS_URL": "CACHE_URL", "KEY": "DJANGO_SECRET_KEY"},
        extensions=["postgis"],
    )
    assert urlsplit(values["DATABASE_URL"]).scheme == "postgis"
    assert values["DB_PASSWORD"] == values["DATABASE_PASSWORD"]
    assert values["REDIS_URL"] == values["CACHE_URL"]
    assert values["KEY"] == values["DJANGO_SECRET_KEY"]
    assert [values[name] for name in ("PORT_OF_MAIL", "DEBUG", "HOSTS")] == ["1", "false", "[]"]
    assert {urlsplit(values[name]).hostname for name in ("SITE_URL", "PAYMENT_URL")} == {"localhost"}


def test_environments_do_not_change_a_build() -> None:
    test, production = (
        placeholders_of({"SITE_URL": f"https://{name}.example.com/"}) for name in ("test", "www")
    )
    assert test == production
