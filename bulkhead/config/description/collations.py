"""The languages of ICU, and those whose rules break common uses of text in Django."""

# As in ICU 78. PostgreSQL accepts any other with a warning, and sorts as `und`.
LANGUAGES = frozenset(
    """
    af agq ak am ar as asa ast az ba bas be bem bez bg bgc bho blo bm bn bo br brx bs bua ca ccp ce ceb cgg
    chr ckb cs csw cv cy da dav de dje doi dsb dua dyo dz ebu ee el en eo es et eu ewo fa ff fi fil fo fr fur
    fy ga gaa gd gl gsw gu guz gv ha haw he hi hr hsb hu hy ia id ie ig ii is it ja jgo jmc jv ka kab kam kde
    kea kgp khq ki kk kkj kl kln km kn ko kok ks ksb ksf ksh ku kw kxv ky lag lb lg lij lkt lmo ln lo lrc lt
    lu luo luy lv mai mas mer mfe mg mgh mgo mi mk ml mn mni mr ms mt mua my mzn naq nb nd nds ne nl nmg nn
    nnh no nqo nso nus nyn oc om or os pa pcm pl pms prg ps pt qu raj rm rn ro rof ru rw rwk sa sah saq sat
    sbp sc scn sd se seh ses sg shi shn si sk sl smn sn so sq sr st su sv sw syr szl ta te teo tg th ti tk tn
    to tok tr tt twq tyv tzm ug uk und ur uz vai vec vi vmw vun wae wo xh xnr xog yav yi yo yrl yue za zgh zh
    zu""".split()  # noqa: SIM905 - a list would take a line for each
)
# Codes of countries that people write for their language. Some are also the code of a rare language.
OF_COUNTRIES = {
    **{"at": "de-AT", "au": "en-AU", "br": "pt-BR", "by": "be", "ch": "de-CH", "cn": "zh", "cz": "cs"},
    **{"dk": "da", "ee": "et", "gb": "en-GB", "ge": "ka", "gr": "el", "il": "he", "ir": "fa", "jp": "ja"},
    **{"kr": "ko", "kz": "kk", "mx": "es-MX", "rs": "sr", "se": "sv", "si": "sl", "tw": "zh-TW", "ua": "uk"},
    **{"us": "en-US", "vn": "vi"},
}
# They do not sort texts of 0-9 and A-Z in that order. For example, Danish puts AA last.
_OWN_ALPHABET = frozenset(
    (
        *("az", "blo", "br", "bs", "ceb", "cs", "cy", "da", "dsb", "ee", "et", "fil", "fo", "fy", "ha"),
        *("haw", "hr", "hsb", "hu", "ig", "lt", "lv", "nb", "nn", "no", "om", "sk", "sq", "to", "uz", "yo"),
    )
)
_DOTLESS_I = ("az", "tr")


def hazards(tag: str) -> list[str]:
    """What this collation breaks as a database's default."""
    language, *rest = tag.lower().split("-")
    is_latin_serbian = language == "sr" and bool({"latn", "me"}.intersection(rest))
    is_numeric = "kn" in rest and "kn-false" not in tag.lower()
    is_traditional_spanish = language == "es" and "trad" in rest
    effects = []
    if language in _OWN_ALPHABET or is_latin_serbian or is_numeric or is_traditional_spanish:
        effects.append("misorders the paths of django-treebeard, so Wagtail and django CMS fail to add pages")
    if language in _DOTLESS_I:
        effects.append("makes `iexact` and `icontains` treat i and I as different letters")
    return effects
