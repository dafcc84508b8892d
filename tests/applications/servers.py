"""Serves gRPC on one port, and git, server-sent events and WebSockets on another.

usage: servers.py ADDRESS GRPC_PORT WEB_PORT GIT_ROOT
"""

import asyncio
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import grpc
import tornado.web
import tornado.websocket

PAGE = """<script>
const socket = new WebSocket(location.href.replace("http", "ws").replace("/page", "/socket"));
const [sizes, received] = [[1, 70000, 1000000, 1, 2, 3], []];
socket.onopen = () => socket.send("x".repeat(sizes[0]));
socket.onmessage = ({ data }) => {
  received.push(data.length);
  if (received.length < sizes.length) setTimeout(() => socket.send("x".repeat(sizes[received.length])), 700);
  else socket.close(1000);
};
socket.onclose = ({ code }) => fetch("/report", { method: "POST", body: JSON.stringify({ code, received }) });
</script>"""


class Git(tornado.web.RequestHandler):
    """Runs git's own CGI program."""

    async def get(self, path):
        request = self.request
        environment = {
            "PATH": os.environ["PATH"],
            "GIT_PROJECT_ROOT": sys.argv[4],
            "GIT_HTTP_EXPORT_ALL": "1",
            "REMOTE_USER": "ann",
            "PATH_INFO": path,
            "QUERY_STRING": request.query,
            "REQUEST_METHOD": request.method,
            "CONTENT_TYPE": request.headers.get("content-type", ""),
            "HTTP_CONTENT_ENCODING": request.headers.get("content-encoding", ""),
            "GIT_PROTOCOL": request.headers.get("git-protocol", ""),
        }
        pipe = asyncio.subprocess.PIPE
        git = await asyncio.create_subprocess_exec("git", "http-backend", env=environment, stdin=pipe, stdout=pipe)
        head, _, body = (await git.communicate(request.body))[0].partition(b"\r\n\r\n")
        for line in head.decode().splitlines():
            name, value = line.split(": ", 1)
            if name == "Status":
                self.set_status(int(value[:3]))
            else:
                self.set_header(name, value)
        self.write(body)

    post = get


class Events(tornado.web.RequestHandler):
    """Sends each event only after the client has confirmed the previous one, so a buffering proxy would hang."""

    confirmed = asyncio.Queue()

    async def get(self):
        self.set_header("content-type", "text/event-stream")
        for number in range(5):
            self.write(f"data: {number}\n\n")
            await self.flush()
            await self.confirmed.get()
            await asyncio.sleep(0.7)

    def post(self):
        self.confirmed.put_nowait(None)


class Page(tornado.web.RequestHandler):
    def get(self):
        self.write(PAGE)


class Socket(tornado.websocket.WebSocketHandler):
    def on_message(self, message):
        self.write_message(message)


class Report(tornado.web.RequestHandler):
    """Passes the browser's result to the test."""

    reports = asyncio.Queue()

    def post(self):
        self.reports.put_nowait(self.request.body)

    async def get(self):
        self.write(await self.reports.get())


def start_grpc(address):
    methods = {
        "Echo": grpc.stream_stream_rpc_method_handler(lambda requests, _: requests),
        "Download": grpc.unary_stream_rpc_method_handler(lambda *_: (bytes(1 << 20) for _ in range(60))),
        "Upload": grpc.stream_unary_rpc_method_handler(lambda requests, _: str(sum(map(len, requests))).encode()),
        "Fail": grpc.unary_unary_rpc_method_handler(lambda _, call: call.abort(grpc.StatusCode.NOT_FOUND, "no such loaf")),
    }
    server = grpc.server(ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler("bakery.Till", methods)])
    server.add_insecure_port(address)
    server.start()
    return server


async def main():
    server = start_grpc(f"{sys.argv[1]}:{sys.argv[2]}")
    routes = [("/git(/.*)", Git), ("/events", Events), ("/page", Page), ("/socket", Socket), ("/report", Report)]
    tornado.web.Application(routes).listen(int(sys.argv[3]), sys.argv[1])
    await asyncio.to_thread(server.wait_for_termination)


asyncio.run(main())
