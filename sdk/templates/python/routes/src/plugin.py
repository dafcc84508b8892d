"""Requires a login on every public route."""

from haptic_plugin import RenderedOutput, Report, options
from haptic_routes import changed_routes


class Validator:
    """The validator, created from the plugin's `config`."""

    def __init__(self, config: dict[str, object]) -> None:
        # There are no settings, so this rejects any field.
        options(config)

    def validate(self, request: RenderedOutput) -> Report:
        """Validates one render. The same request must always produce the same report."""
        report = Report()
        for route in changed_routes(request):
            is_challenge = route.is_under("/.well-known/acme-challenge/") and "path" not in route.rewrites
            # A route without an owner, such as a TCP service, is the operator's own and can have no label.
            if not route.is_public or is_challenge or route.owner is None:
                continue
            if not route.has_label("example.com/public", "true"):
                report.error(route.position, f"{route} needs a login, or the label example.com/public=true")
        return report
