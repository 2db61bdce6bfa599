"""PostgreSQL's extensions: the Debian package of each, by the name for CREATE EXTENSION."""

from collections.abc import Iterable, Mapping
from difflib import get_close_matches

# Part of the server's own package.
CONTRIB = frozenset(
    (
        *("amcheck", "autoinc", "bloom", "btree_gin", "btree_gist", "citext", "cube", "dblink", "dict_int"),
        *("dict_xsyn", "earthdistance", "file_fdw", "fuzzystrmatch", "hstore", "insert_username", "intagg"),
        *("intarray", "isn", "lo", "ltree", "moddatetime", "pageinspect", "pg_buffercache"),
        *("pg_freespacemap", "pg_prewarm", "pg_stat_statements", "pg_surgery", "pg_trgm", "pg_visibility"),
        *("pg_walinspect", "pgcrypto", "pgrowlocks", "pgstattuple", "plpgsql", "postgres_fdw", "refint"),
        *("seg", "sslinfo", "tablefunc", "tcn", "tsm_system_rows", "tsm_system_time", "unaccent"),
        *("uuid-ossp", "xml2"),
    )
)
# The part of the package's name after `postgresql-VERSION-`.
PACKAGED = {
    "address_standardizer": "postgis-3",
    "address_standardizer_data_us": "postgis-3",
    "debversion": "debversion",
    "h3": "h3",
    "h3_postgis": "h3",
    "hll": "hll",
    "http": "http",
    "hypopg": "hypopg",
    "icu_ext": "icu-ext",
    "ip4r": "ip4r",
    "mysql_fdw": "mysql-fdw",
    "ogr_fdw": "ogr-fdw",
    "orafce": "orafce",
    "periods": "periods",
    "pg_partman": "partman",
    "pg_repack": "repack",
    "pg_similarity": "similarity",
    "pgaudit": "pgaudit",
    "pgrouting": "pgrouting",
    "postgis": "postgis-3",
    "postgis_raster": "postgis-3",
    "postgis_sfcgal": "postgis-3",
    "postgis_tiger_geocoder": "postgis-3",
    "postgis_topology": "postgis-3",
    "prefix": "prefix",
    "roaringbitmap": "roaringbitmap",
    "rum": "rum",
    "semver": "semver",
    "tdigest": "tdigest",
    "tds_fdw": "tds-fdw",
    "timescaledb": "timescaledb",
    "unit": "unit",
    "vector": "pgvector",
}
# They work only if PostgreSQL has loaded their library at its start, in this order.
PRELOADED = ("timescaledb", "pgaudit", "pg_stat_statements")


def is_known(name: str, more: Mapping[str, str]) -> bool:
    """`more` are the operator's own packages, by extension."""
    return name in CONTRIB or name in PACKAGED or name in more


def packages(names: Iterable[str], version: int | str, more: Mapping[str, str]) -> list[str]:
    """The Debian packages that these extensions need besides the server's."""
    needed = {
        more.get(name) or f"postgresql-{version}-{PACKAGED[name]}"
        for name in names
        if name in more or name in PACKAGED
    }
    return sorted(needed)


def nearest(name: str, more: Mapping[str, str]) -> list[str]:
    """Up to three known names that the operator may have meant. Packages have other names: `pgvector`."""
    # Of several extensions in a package, the one with the shortest name is the main one.
    candidates = {package: name for name, package in sorted(PACKAGED.items(), key=lambda pair: -len(pair[0]))}
    candidates |= {name: name for name in (*CONTRIB, *PACKAGED, *more)}
    matches = get_close_matches(name.lower(), candidates, n=4, cutoff=0.6)
    return list(dict.fromkeys(candidates[match] for match in matches))[:3]
