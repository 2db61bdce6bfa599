from journal.celery import app

__all__ = ["app"]
