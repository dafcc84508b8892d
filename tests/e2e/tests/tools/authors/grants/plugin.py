"""Uses every grant of haptic:plugin@1.2.0."""

import haptic_request as haptic
from haptic_plugin import PluginError, options


class Handler:
    def __init__(self, config, settings):
        options(config)
        options(settings)

    def handle(self, request):
        haptic.set_state("a", b"text", 60)
        try:
            haptic.increment("a", 1, 60)
        except PluginError as error:
            haptic.set_log_field("note", str(error))
        value = haptic.get_state("a")
        haptic.remove_state("a")
        haptic.set_path("/" + haptic.read_data("file", 1, 2).decode())
        haptic.set_query(f"size={haptic.data_size('file')}&gone={haptic.get_state('a') is None}".lower())
        haptic.set_context(value)
        haptic.count("calls", "a", 2)
        return haptic.Continue([haptic.Set("x-sum", b"%d" % haptic.increment("n", -5_000_000_000, 60))])

    def handle_response(self, response):
        if response.status == 500:
            return haptic.Response(503, body=response.context)
        seen = f"{response.status} {len(response.headers)} {response.request.method} {response.request.route}"
        return haptic.Continue(response=[haptic.Add("x-seen", seen.encode())])
