"""Published secrets, and what is left of development: tools, eager tasks and open permissions."""

from __future__ import annotations

import importlib
import re
from collections.abc import Iterator

from bulkhead.node.app_check.basic import files_with
from bulkhead.node.app_check.model import Finding, Site, Value, in_overlay

SECRET = re.compile(
    r"(.*_)?(SECRET|PASSWORD|PASSPHRASE|TOKEN|PEPPER|(SECRET|PRIVATE|API|ACCESS|AES|MASTER|CRYPTO?)_?KEY)S?"
)
# With any other name, only the value shows that a key is secret.
_KEY = re.compile(r"(?!.*(PUBLI|SITE|CLIENT|CAPTCHA|VERIFY))(.*_)?(KEY|SALT)S?")
_KEY_VALUE = re.compile(r"(?=.*\d)(?=.*[a-z])\S{20,}|.*(change.?(me|this)|insecure|secret).*", re.IGNORECASE)
# The application accepts these from others. A placeholder for another service grants nothing.
TRUSTED = re.compile("WEBHOOK|ENDPOINT|AES|MASTER|CRYPT|CRON|ADMIN|SUPERUSER|PEPPER")
NOT_A_SECRET = re.compile(r"[a-z_]\w*(\.\w+){2,}|/.*|.*\.(html|txt)|.*\s.*\s.*|none|true|false|.{0,3}", re.I)
TOOLS = ("debug_toolbar", "silk", "django_browser_reload", "livereload", "querycount", "nplusone")
EAGER = ("CELERY_TASK_ALWAYS_EAGER", "CELERY_ALWAYS_EAGER", "HUEY.immediate", "Q_CLUSTER.sync")
# The load balancers redirect to HTTPS and set HSTS, and other checks cover DEBUG.
HANDLED = {f"security.W{number:03}" for number in (4, 5, 8, 18, 21)}
DJANGO_FIXES = {
    "security.W012": "SESSION_COOKIE_SECURE = True",
    "security.W016": "CSRF_COOKIE_SECURE = True",
    "security.W001": 'MIDDLEWARE = ["django.middleware.security.SecurityMiddleware", *MIDDLEWARE]',
    "security.W002": 'MIDDLEWARE = [*MIDDLEWARE, "django.middleware.clickjacking.XFrameOptionsMiddleware"]',
}
WARNING_LEVEL = 30


def published_secrets(site: Site) -> Iterator[Finding]:
    suspects = [
        value
        for value in site.values
        if (SECRET.fullmatch(value.name) or (_KEY.fullmatch(value.name) and _KEY_VALUE.fullmatch(value.text)))
        and not NOT_A_SECRET.fullmatch(value.text)
        and value.keys[0] != "DATABASES"
    ]
    files = files_with({value.text for value in suspects}) if suspects else {}
    for value in (value for value in suspects if value.text in files):
        variable = re.sub(r"\W", "_", value.path.upper())
        message = f"{value.path} is in the source ({files[value.text]}), so it is not secret"
        fix = value.assign(f'os.environ["{variable}"]  # and add it to application.secrets')
        is_certain = bool(SECRET.fullmatch(value.name) and TRUSTED.search(variable))
        yield Finding("published_secret", value.path, message, fix, is_certain)


def development(site: Site) -> Iterator[Finding]:
    for value in site.values:
        if value.path == "MIDDLEWARE" and (tool := value.text.partition(".")[0]) in TOOLS:
            fix = in_overlay(f'MIDDLEWARE = [name for name in MIDDLEWARE if not name.startswith("{tool}")]')
            # The others turn themselves off without DEBUG.
            is_open = tool == "silk" and not site.get("SILKY_AUTHENTICATION")
            yield Finding(
                "development", "MIDDLEWARE", f"MIDDLEWARE has the development tool {tool}", fix, is_open
            )
    for path in EAGER:
        if site.has_workers and site.get(path):
            fix = Value(tuple(path.split(".")), "").assign("False")
            message = f"{path} runs tasks inside the request, although there are workers"
            yield Finding("eager_tasks", path, message, fix, is_certain=path.startswith("CELERY"))


def open_permissions(site: Site) -> Iterator[Finding]:
    path = "REST_FRAMEWORK.DEFAULT_PERMISSION_CLASSES"
    classes = site.get(path)
    if (classes or site.has_app("rest_framework")) and all("AllowAny" in str(name) for name in classes or ()):
        default = '"DEFAULT_PERMISSION_CLASSES": ["rest_framework.permissions.IsAuthenticated"]'
        fix = in_overlay(f'REST_FRAMEWORK = {{**globals().get("REST_FRAMEWORK", {{}}), {default}}}')
        yield Finding(
            "open_permissions", path, "API views without their own permissions are open to all", fix
        )
    for name in ("CORS_ALLOW_ALL_ORIGINS", "CORS_ORIGIN_ALLOW_ALL"):
        if site.get(name) and site.get("CORS_ALLOW_CREDENTIALS"):
            message = f"{name} lets any site read responses with the user's credentials"
            yield Finding("open_permissions", name, message, in_overlay(f"{name} = False"))


def django_checks(_site: Site) -> Iterator[Finding]:
    """What `check --deploy` adds. The migrations run the ordinary checks."""
    registry = importlib.import_module("django.core.checks.registry").registry
    # Those of libraries can take minutes, for example to generate an API's schema.
    checks = [check for check in registry.deployment_checks if check.__module__.startswith("django.")]
    messages = [message for check in checks for message in check(app_configs=None, databases=None)]
    for message in sorted(messages, key=lambda message: message.id):
        if message.level >= WARNING_LEVEL and message.id not in HANDLED and not message.is_silenced():
            fix = in_overlay(DJANGO_FIXES[message.id]) if message.id in DJANGO_FIXES else message.hint or ""
            summary = str(message.msg).partition(". ")[0].removesuffix(".")
            yield Finding("django", message.id, f"{summary} ({message.id})", fix)
