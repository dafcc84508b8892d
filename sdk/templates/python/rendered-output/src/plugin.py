"""Rejects forbidden directives in `haproxy.cfg`."""

from haptic_plugin import ConfigError, Position, RenderedOutput, Report, options
from haptic_view import sections

# Limits the report to a readable size.
MAX_FINDINGS = 20


class Validator:
    """The validator, created from the plugin's `config`."""

    def __init__(self, config: dict) -> None:
        # The keywords that must not start a line.
        forbidden = options(config, forbidden=["debug"]).forbidden
        if not all(isinstance(word, str) and word for word in forbidden):
            raise ConfigError("`forbidden` must contain only non-empty strings")
        self.forbidden = set(forbidden)

    def validate(self, request: RenderedOutput) -> Report:
        """Validates one render. The same request must always produce the same report."""
        # A line can be in several sections through `defaults`, and in several variants through `.if`.
        errors: dict[tuple[int, int], str] = {}
        for section in sections(request):
            # What the view cannot know must not pass.
            for unknown in section["unknown"]:
                errors[section["line"], 0] = f"this section cannot be checked, because {unknown['reason']}"

            for variant in section["variants"]:
                for directive in variant["directives"]:
                    keyword = directive["words"][0]
                    if keyword in self.forbidden:
                        place = directive["line"], directive["column"]
                        errors[place] = f"`{keyword}` must not be used here; remove the line"

        report = Report()
        for (line, column), message in sorted(errors.items())[:MAX_FINDINGS]:
            report.error(Position(request.config.path, line, column), message)
        return report
