"""Requires a login on every public route."""

from haptic_plugin import RenderedOutput, Report, options
from haptic_routes import routes


class Validator:
    """The validator, created from the plugin's `config`."""

    def __init__(self, config: dict[str, object]) -> None:
        # There are no settings, so this rejects any field.
        options(config)

    def validate(self, request: RenderedOutput) -> Report:
        """Validates one render. The same request must always produce the same report."""
        report = Report()
        for route in routes(request):
            if not route.is_public or route.is_under("/.well-known/acme-challenge/"):
                continue
            if not route.has_label("example.com/public", "true"):
                report.error(route.position, f"{route} needs a login, or the label example.com/public=true")
        return report
