"""The filter for the variables of role previews."""

from typing import Any

from bulkhead.config.description.application import Application
from bulkhead.config.previews import Previews, host_settings
from bulkhead.config.schema import plain


def previews_settings(previews: Any, application: Any, **production: Any) -> dict[str, Any]:
    models = Previews.model_validate(plain(previews)), Application.model_validate(plain(application))
    return host_settings(*models, **plain(production))


class FilterModule:
    def filters(self) -> dict[str, Any]:
        return {"previews_settings": previews_settings}
