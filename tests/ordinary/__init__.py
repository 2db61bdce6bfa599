"""An ordinary Django project, which knows nothing about Bulkhead: the reference for tests and figures.

It is the output of `django-admin startproject`, plus the directory `files`. Give it no health endpoint, retry
or timeout, and no setting for Celery.
"""
