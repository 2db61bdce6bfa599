"""try_logins.py NAME CACHE_PORT BUCKET: prints the services of that application that refuse our logins."""

import json
import os
import re
import sys

import kombu
import psycopg
import redis
from storages.backends.s3 import S3Storage

name, port, bucket = sys.argv[1:]
env = os.environ
broker = env["CELERY_BROKER_URL"].split(";")[0].rpartition("/")[0]
cache = env["CACHE_URL"].replace(f":{env['CACHE_PORT']}/", f":{port}/")
uploads = json.loads(env["UPLOADS_S3_OPTIONS"]) | {"bucket_name": bucket}
attempts = {
    "database": (
        lambda: psycopg.connect(env["DATABASE_URL"], dbname=name),
        "pg_hba.conf rejects|login rejected|no such database|no authentication method",
    ),
    "broker": (kombu.Connection(f"{broker}/{name}").connect, "NOT_ALLOWED"),
    "cache": (redis.from_url(cache).ping, "invalid username-password"),
    "uploads": (lambda: S3Storage(**uploads).listdir(""), "AccessDenied"),
}
results = []
for service, (attempt, refusal) in attempts.items():
    try:
        attempt()
    except Exception as error:
        results.append(service if re.search(refusal, str(error)) else repr(error))
print(json.dumps(results))
