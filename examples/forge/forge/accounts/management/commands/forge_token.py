from django.core.management.base import BaseCommand, CommandError, CommandParser

from forge.accounts.models import Account, ApiToken


class Command(BaseCommand):
    help = "Create an API token for an account, revoke the old one, and print only the new token."

    def add_arguments(self, parser: CommandParser) -> None:
        parser.add_argument("name")

    def handle(self, *args: object, name: str, **options: object) -> None:
        account = Account.objects.filter(username=name, is_active=True).first()
        if account is None:
            raise CommandError(f"there is no account {name}: make it with `manage.py forge_account {name}`")
        self.stdout.write(ApiToken.renew(account))
