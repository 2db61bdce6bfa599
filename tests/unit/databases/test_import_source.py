"""The source of an import: its URL, and its password from the places that libpq reads."""

from pathlib import Path

import pytest

from bulkhead.errors import SettingsError
from bulkhead.operations.commands.database_import.source import Source, in_passfile, parse, password_of

SHOP = Source("192.0.2.7", 5432, "shop", "mover")


def test_url_is_parsed() -> None:
    assert parse("postgresql://mover@192.0.2.7/shop") == SHOP
    assert parse("postgres://mo%40ver@old.example:6432/my%20shop?sslmode=verify-full") == Source(
        "old.example", 6432, "my shop", "mo@ver", (("sslmode", "verify-full"),)
    )


@pytest.mark.parametrize(
    ("rest", "options"),
    [
        ("old.example/shop", {"sslmode": "verify-full", "sslrootcert": "system"}),
        ("[2600::7]/shop?sslmode=", {"sslmode": "verify-full", "sslrootcert": "system"}),
        ("10.0.0.7/shop?sslrootcert=/ca.crt", {"sslmode": "verify-full", "sslrootcert": "/ca.crt"}),
        ("10.0.0.7/shop", {}),
        ("old.example/shop?sslmode=require", {"sslmode": "require"}),
    ],
)
def test_source_outside_a_private_network_is_verified(rest: str, options: dict[str, str]) -> None:
    assert dict(parse(f"postgresql://mover@{rest}").options) == options


@pytest.mark.parametrize(
    ("url", "message"),
    [
        ("mysql://mover@192.0.2.7/shop", "must start with postgresql://"),
        ("postgresql://192.0.2.7/shop", "has no user"),
        ("postgresql://mover@192.0.2.7", "has no database"),
        ("postgresql://mover@192.0.2.7:x/shop", "is not valid"),
        ("postgresql://mover@192.0.2.7/shop?options=-c", "has the unknown option options"),
        ("postgresql://mover@localhost/shop", "resolve to themselves"),
        ("shop", "must start with postgresql://"),
    ],
)
def test_invalid_url_is_refused(url: str, message: str) -> None:
    with pytest.raises(SettingsError, match=message):
        parse(url)


def test_a_password_in_the_url_is_refused_and_not_repeated() -> None:
    with pytest.raises(SettingsError) as error:
        parse("postgresql://mover:hunter2@192.0.2.7/shop")
    assert "hunter2" not in str(error.value)


def test_the_connection_string_is_quoted_and_not_shown() -> None:
    source = Source("192.0.2.7", 5432, "shop", "mover", (), "it's a \\ secret")
    assert "password='it\\'s a \\\\ secret'" in source.conninfo
    assert "secret" not in repr(source)
    assert "secret" not in str(source)


def test_password_is_read_from_a_passfile(tmp_path: Path) -> None:
    file = tmp_path / "pgpass"
    file.write_text("# mine\n192.0.2.8:*:*:*:no\n192.0.2.7:5432:shop:other:no\n*:*:shop:mover:a\\:b\\\\c\n")
    file.chmod(0o600)
    assert in_passfile(file, SHOP) == "a:b\\c"
    assert password_of(SHOP, str(file)) == "a:b\\c"
    assert in_passfile(file, Source("192.0.2.7", 5432, "blog", "mover")) is None
    file.chmod(0o644)
    with pytest.raises(SettingsError, match="Other users can read"):
        in_passfile(file, SHOP)


def test_password_is_required_without_a_terminal(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PGPASSFILE", str(tmp_path / "none"))
    monkeypatch.delenv("PGPASSWORD", raising=False)
    monkeypatch.setattr("sys.stdin.isatty", lambda: False, raising=False)
    with pytest.raises(SettingsError, match="The password of mover is missing"):
        password_of(SHOP, None)
    monkeypatch.setenv("PGPASSWORD", "from the environment")
    assert password_of(SHOP, None) == "from the environment"
