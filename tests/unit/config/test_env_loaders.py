"""A line of a `.env` file imports as its loader reads it, or is refused. Real loaders confirm the table."""

import io
import json
import shutil
import subprocess

import dotenv
import pytest

from bulkhead.errors import SettingsError
from bulkhead.projects.variables.loaders import LOADERS
from bulkhead.projects.variables.read import variables

EARLIER = "B=bb\nE=\n"
# What follows `A=`, and its value without --loader. None: refused.
UNNAMED = {
    "My Shop": "My Shop",
    '"My Shop"': "My Shop",
    "a#b&c(d)": "a#b&c(d)",
    '{"a": "b"}': '{"a": "b"}',
    "'$2b$12$ABC'": "$2b$12$ABC",
    r"'a\nb'": r"a\nb",
    '"one\ntwo"': "one\ntwo",
    "5$": "5$",
    '"1 C=2"': "1 C=2",
    **dict.fromkeys(("1 C=2", "1; export C=2")),
    "${B}2": "bb2",
    "https://h/?a=1&b=2": "https://h/?a=1&b=2",
    **dict.fromkeys(("x7$$k2", r"\$q8w", "${E:-Shop}", "horse #1 staple", r'"a\nb"', r"'a\\b'", "'${B}x'")),
    **dict.fromkeys(("$B", "x$B", "${E-d}", "${B:+x}", "${B:?x}", '"a" # c', "a ", "~/media", "Pa$Sword")),
}
# Its value with each loader, in the order of LOADERS.
NAMED = {
    "x7$$k2": ("x7$$k2", "x7$$k2", "x7$$k2", "x7$k2", None),
    r"\$q8w": (r"\$q8w", r"\$q8w", r"\$q8w", "\\", "$q8w"),
    "${E:-Shop}": ("", None, None, "Shop", "Shop"),
    "horse #1 staple": ("horse", "horse #1 staple", "horse #1 staple", "horse", "horse"),
    r'"a\nb\"c"': ('a\nb"c', r'a\nb"c', r"a\nb\"c", 'a\nb"c', r'a\nb"c'),
    r"'a\\b'": (r"a\b", r"a\\b", r"a\\b", r"a\\b", r"a\\b"),
    r"'it'\''s'": (None, r"it'\''s", r"it'\''s", None, "it's"),
    "$B/x": (None, None, None, "bb/x", "bb/x"),
    "${E-d}${B:+p}${E:+q}${E+r}${B:?s}": (None, None, None, "prbb", "prbb"),
    "${E:-${B}x}": ("x}", None, None, "bbx", "bbx"),
    r'"5\$ $B"': (None, None, None, "5$ bb", "5$ bb"),
    "a#b$c&d(e)": ("a#b$c&d(e)", "a#b$c&d(e)", "a#b$c&d(e)", "a#b&d(e)", None),
}
CASES = [(text, *case) for text, values in NAMED.items() for case in zip(LOADERS, values, strict=True)]
REFERENCES = [
    *(
        "$A",
        '"$A"',
        "'$A'",
        "$a",
        "${A}",
        "'${A}'",
        "${A:-insecure}",
        "${A-x}",
        "${A:?unset}",
        "${#A}",
        "${!A}",
    ),
    *("$(cat config/stripe.key)", '"$(op read x)"', "$(hostname)", "x$(date)", "`cat key`", "$((1+2))"),
    *("https://$HOST/x", "$HOME/media", "pre_${A}", "$A # from Kamal"),
]


def imported(text, loader=None):
    try:
        return variables(f"{EARLIER}A={text}\n".encode(), ".env", loader)[0]["A"]
    except SettingsError as error:
        message = error.message
    assert "line 3" in message or "for A" in message
    return None


@pytest.mark.parametrize("text", UNNAMED)
def test_line_imports_only_if_the_loaders_agree(text):
    assert imported(text) == UNNAMED[text]


@pytest.mark.parametrize(("text", "loader", "value"), CASES)
def test_named_loader_decides(text, loader, value):
    assert imported(text, loader) == value


@pytest.mark.parametrize("loader", [None, *LOADERS])
@pytest.mark.parametrize("text", REFERENCES)
def test_reference_is_never_stored(text, loader, monkeypatch):
    monkeypatch.setenv("A", "of the controller")
    assert imported(text, loader) is None


@pytest.mark.parametrize(
    "key", ["a#b$c&d(e)", "django-insecure-" + "$ab$$c$(d)".ljust(50, "x"), "$k-9$_".ljust(50, "%")]
)
@pytest.mark.parametrize("quote", ["", '"'])
def test_django_key_imports_with_a_warning(key, quote):
    values, warnings = variables(f"SECRET_KEY={quote}{key}{quote}".encode(), ".env")
    assert (values, list(warnings)) == ({"SECRET_KEY": key}, ["SECRET_KEY"])


def test_compose_takes_a_colon():
    assert variables(b'A: "abcdef"\nLONGER: x', ".env", "compose") == ({"A": "abcdef", "LONGER": "x"}, {})


def accepted(loader):
    """A file with every line that imports with this loader, and the values."""
    cases = [(text, value) for text, name, value in CASES if name == loader and value is not None]
    text = EARLIER + "".join(f"A{number}={text}\n" for number, (text, _) in enumerate(cases))
    return text, {f"A{number}": value for number, (_, value) in enumerate(cases)}.items()


def test_table_agrees_with_python_dotenv():
    text, values = accepted("python-dotenv")
    assert values <= dotenv.dotenv_values(stream=io.StringIO(text)).items()


def test_table_agrees_with_a_shell():
    text, values = accepted("shell")
    output = subprocess.check_output(["sh", "-ac", f"{text}env -0"], env={}, text=True)
    assert values <= dict(record.split("=", 1) for record in output.split("\0")[:-1]).items()


@pytest.mark.skipif(not shutil.which("docker-compose"), reason="docker-compose is not installed")
def test_table_agrees_with_compose(tmp_path):
    text, values = accepted("compose")
    (tmp_path / "variables").write_text(text)
    (tmp_path / "compose.yml").write_text("name: shop\nservices: {web: {image: shop, env_file: variables}}")
    command = [shutil.which("docker-compose"), "config", "--format", "json"]
    output = subprocess.check_output(command, cwd=tmp_path, env={"HOME": str(tmp_path)})
    real = json.loads(output)["services"]["web"]["environment"]
    assert values <= {name: value.replace("$$", "$") for name, value in real.items()}.items()
