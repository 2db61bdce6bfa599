from django.conf import settings
from django.db import models


class SshKey(models.Model):
    """An account's public key. It is unique, because the key alone identifies the user."""

    account = models.ForeignKey(settings.AUTH_USER_MODEL, on_delete=models.CASCADE, related_name="ssh_keys")
    title = models.CharField(max_length=60)
    algorithm = models.CharField(max_length=40)
    blob = models.TextField()
    fingerprint = models.CharField(max_length=50, unique=True)
    created = models.DateTimeField(auto_now_add=True)

    class Meta:
        verbose_name = "SSH key"
        ordering = ["id"]

    def __str__(self) -> str:
        return f"{self.title} ({self.fingerprint})"
