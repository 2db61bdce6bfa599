"""The sort order of the application's database, which is hard to change once it has data."""

from bulkhead.config.description.collations import LANGUAGES, OF_COUNTRIES, hazards
from bulkhead.config.problem import Problem
from bulkhead.preflight.cluster import Cluster


def check(cluster: Cluster) -> list[Problem]:
    tag = cluster.application.collation if cluster.application else "C"
    language = tag.partition("-")[0]
    if tag == "C" or language in LANGUAGES:
        return []
    suggestion = f"Did you mean {OF_COUNTRIES[language]}? " if language in OF_COUNTRIES else ""
    hint = f"{suggestion}Use a language's ISO 639 code, or remove the field."
    message = f"unknown language {language}, which PostgreSQL would sort as und"
    return [Problem(cluster.at("collation"), message, tag, hint)]


def warnings(cluster: Cluster) -> list[Problem]:
    tag = cluster.application.collation if cluster.application else "C"
    if tag in OF_COUNTRIES and tag in LANGUAGES:
        message = f"{tag} is not the language of the country {tag.upper()}"
        hint = f"Did you mean {OF_COUNTRIES[tag]}? If not, add a region to the tag."
        return [Problem(cluster.at("collation"), message, tag, hint)]
    hint = "Prefer `und`, with `db_collation` on single fields (docs/tuning.md#sort-order)."
    return [Problem(cluster.at("collation"), f"{tag} {effect}", tag, hint) for effect in hazards(tag)]
