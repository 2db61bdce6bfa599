"""The two meanings of `--app`."""

lazy from bulkhead.config.inventory import Inventory, Select

ONE = "The application, if the cluster has several."
ALL_OR_ONE = "Only this application, if the cluster has several."


def one(name: str | None) -> Select:
    """For a command that must not guess its application."""

    def choose(inventory: Inventory) -> Inventory:
        if not name and inventory.has_several:
            raise inventory.ambiguous("Add --app NAME to the command.")
        return all_or_one(name)(inventory)

    return choose


def all_or_one(name: str | None) -> Select:
    return lambda inventory: inventory.for_application(name) if name else inventory
