"""What `bulkhead app.inspect` takes from a Dockerfile."""

import json

import pytest

from tests.unit.config.test_inspection import STARTED, inspected

PYPROJECT = """
[project]
name = "shop"
version = "1"
dependencies = ["django"]
optional-dependencies = {s3 = ["boto3"], Real_Time = ["redis"], dev = ["ruff"]}
[dependency-groups]
web = ["uvicorn"]
test = ["pytest"]
"""
STAGES = """\
ARG EXTRAS=s3
FROM python:3.13 AS base
FROM base as Builder
ARG EXTRAS
RUN pip wheel ".[${EXTRAS}]"
FROM base AS unused
RUN pip install .[real-time]
FROM base AS final
RUN --mount=type=bind,from=builder,target=/wheels pip install /wheels/*
FROM final AS dev
RUN pip install .[dev]
"""


def described(root, dockerfile, files=None, settings=""):
    return inspected(
        root, {"shop/settings.py": STARTED + settings, "Dockerfile": dockerfile, **(files or {})}
    )[0]


@pytest.mark.parametrize(
    ("dockerfile", "names"),
    [
        ("RUN /venv/bin/pip install .[s3,real-time]", "Real_Time,s3"),
        ("run python -m pip install -e '/app[s3, dev]' psycopg[dev]", "dev,s3"),
        ("RUN pip install --group=web \\\n  # why\n\n  shop[s3]==1 && true", "s3,web"),
        ('RUN ["uv", "pip", "install", ".[s3]"]', "s3"),
        ("RUN --mount=type=cache,target=/c uv sync --extra s3 --group web", "s3,web"),
        ("RUN uv sync --all-extras --no-extra dev", "Real_Time,s3"),
        ("RUN uv sync --all-groups --no-group test", "web"),
        ("RUN uv export --extra=s3 -o r.txt; pip install -r r.txt", "s3"),
        ('RUN poetry install -Es3 --extras "real-time" --with web,absent', "Real_Time,s3,web"),
        ("RUN <<EOF\nset -e\npip install .[s3]\nEOF\nRUN uv sync --group web", "s3,web"),
        ('ARG MORE="--extra s3"\nENV GROUP web\nRUN uv sync $MORE --group ${GROUP}', "s3,web"),
        ("ARG A\nARG B=s3\nRUN uv sync --group ${A:-web} ${B:+--extra ${B}} ${A:+--extra dev}", "s3,web"),
        ('RUN if [ "$DEV" ]; then pip install .[dev,s3]; else pip install .[s3]; fi', "s3"),
        ('RUN sh -c "pip install .[s3]"', "s3"),
        ("RUN pip --cache-dir /cache install .[s3] && uv --directory /app sync --group web", "s3,web"),
        ("RUN poetry -C /app install -E s3", "s3"),
        (STAGES, "s3"),
        (
            "FROM python AS production\nRUN pip install .[s3]\nFROM python AS docs\nRUN pip install .[dev]",
            "s3",
        ),
        ("# RUN pip install .[s3]\nRUN echo pip install .[s3] && pip install celery[s3]", ""),
        ("RUN pip install 'unclosed\nFROM \nARG\nENV A=$A$A", ""),
    ],
)
def test_extras_and_groups_of_the_image_are_installed(tmp_path, dockerfile, names):
    files = {"pyproject.toml": PYPROJECT, "docker/dev/Dockerfile": "RUN pip install .[dev]"}
    application = described(tmp_path, dockerfile, files)
    assert application.get("requirements") == (f"pyproject.toml[{names}]" if names else None)


def test_requirements_file_of_the_image_is_chosen(tmp_path):
    files = {"deploy/web.txt": "django", "requirements-dev.txt": ""}
    dockerfile = "ARG KIND=web\nRUN pip install -r /app/deploy/$KIND.txt -r requirements-dev.txt"
    assert described(tmp_path, dockerfile, files)["requirements"] == "deploy/web.txt"


def test_python_version_can_be_an_argument(tmp_path):
    assert described(tmp_path, "ARG VERSION=3.12\nFROM python:${VERSION}-slim")["python"] == "3.12"


MANIFEST = {
    "scripts": {"build": "sass a.scss a.css && lessc b.less b.css"},
    "devDependencies": {"@shop/widgets": "1", "eslint": "1"},
}
SERVED = 'STATICFILES_DIRS = [BASE_DIR / "node_modules"]'
KEPT = {"collected_dev_packages": ["@shop/widgets"]}


@pytest.mark.parametrize(
    ("dockerfile", "fields"),
    [
        ("RUN npm install -g sass && npm ci", {"tools": ["sass"]}),
        ("RUN npm i --global npm@10 sass@1.80.0 less pm2", {"tools": ["sass@1.80.0", "less"]}),
        ("RUN yarn global add sass", {"tools": ["sass"]}),
        ("RUN pnpm add -g sass", {"tools": ["sass"]}),
        ("RUN npm ci --production", KEPT),
        ("RUN npm ci --omit dev", KEPT),
        ("RUN npm ci && npm run build && npm prune --omit=dev", KEPT),
        ("RUN yarn --production", KEPT),
        ("ENV NODE_ENV=production\nRUN npm ci", KEPT),
        ("ENV NODE_ENV=production\nRUN npm ci --include=dev", {}),
        ("RUN npm ci --omit=dev && npm install", {}),
    ],
)
def test_npm_installations_of_the_image(tmp_path, dockerfile, fields):
    files = {"package.json": json.dumps(MANIFEST), "shop/base.html": "{% static '@shop/widgets/main.js' %}"}
    assert described(tmp_path, dockerfile, files, SERVED)["frontends"] == [{"directory": ".", **fields}]
