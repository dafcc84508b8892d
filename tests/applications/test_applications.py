"""Runs real clients against real servers, directly and through haptic during reloads, and compares the results."""

import atexit
import contextlib
import hashlib
import io
import json
import os
import queue
import random
import signal
import subprocess
import tarfile
import tempfile
import time
import unittest
import urllib.request
import uuid
from pathlib import Path

import boto3
import botocore.config
import grpc
from testbed import ADDRESS, PORTS, S3_KEYS, Testbed

LARGE = random.Random(1).randbytes(20 << 20)


def run(*command, **options):
    result = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, **options)
    assert result.returncode == 0, f"{command}: {result.stderr}"
    return result.stdout


def digest(data):
    return hashlib.sha256(data).hexdigest()


class Applications:
    """Each scenario gets a URL and an empty directory, and returns what its client has observed."""

    haproxy = None

    @classmethod
    def setUpClass(cls):
        stack = contextlib.ExitStack()
        cls.addClassCleanup(stack.close)
        # An interrupted run skips the class cleanups.
        atexit.register(stack.close)
        cls.testbed = Testbed(stack, stack.enter_context(tempfile.TemporaryDirectory(prefix="h", dir="/tmp")))
        cls.testbed.start_servers()
        cls.testbed.start_haptic(cls.haproxy)

    def compare(self, server, scenario):
        """Repeats the scenario through haptic until two reloads have happened."""

        def observe(url):
            with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
                return scenario(url, Path(directory))

        direct, last = observe(f"http://{ADDRESS}:{PORTS[server]}"), self.testbed.reloads() + 2
        deadline = time.monotonic() + 300
        while self.testbed.reloads() < last:
            self.assertEqual(observe(f"https://{ADDRESS}:{PORTS[server] + 1000}"), direct)
            self.assertLess(time.monotonic(), deadline, "HAProxy does not reload")
        return direct

    def test_registry_push_and_pull(self):
        def scenario(url, directory):
            with tarfile.open(directory / "layer.tar", "w") as archive:
                entry = tarfile.TarInfo("large")
                entry.size = len(LARGE)
                archive.addfile(entry, io.BytesIO(LARGE))
            image = f"docker://{url.split('//')[1]}/{uuid.uuid4().hex}"
            skopeo = ["skopeo", "--insecure-policy", "copy"]
            run(*skopeo, "--dest-tls-verify=false", f"tarball:{directory}/layer.tar", image)
            run(*skopeo, "--src-tls-verify=false", image, f"dir:{directory}/pulled")
            layer = json.loads((directory / "pulled/manifest.json").read_text())["layers"][0]["digest"]
            with tarfile.open(directory / "pulled" / layer.split(":")[1]) as archive:
                return digest(archive.extractfile("large").read())

        self.assertEqual(self.compare("registry", scenario), digest(LARGE))

    def test_git_push_and_clone(self):
        def scenario(url, directory):
            name = f"{uuid.uuid4().hex}.git"
            settings = [f"http.sslCAInfo={self.testbed.certificate}", "user.name=test", "user.email=test@example.test"]
            environment = {"PATH": os.environ["PATH"], "HOME": str(directory)}

            def git(*arguments):
                run("git", *(word for it in settings for word in ["-c", it]), *arguments, cwd=directory, env=environment)

            git("init", "--bare", "--initial-branch=main", self.testbed.directory / name)
            git("init", "--initial-branch=main")
            (directory / "large").write_bytes(LARGE)
            git("add", "large")
            git("commit", "--message=large")
            git("push", f"{url}/git/{name}", "main")
            git("clone", f"{url}/git/{name}", "clone")
            return digest((directory / "clone/large").read_bytes())

        self.assertEqual(self.compare("web", scenario), digest(LARGE))

    def test_signed_s3_requests(self):
        def scenario(url, _):
            config = botocore.config.Config(s3={"addressing_style": "path"}, retries={"total_max_attempts": 1})
            keys = {"aws_access_key_id": S3_KEYS[0], "aws_secret_access_key": S3_KEYS[1], "region_name": "us-east-1"}
            s3 = boto3.client("s3", endpoint_url=url, verify=str(self.testbed.certificate), config=config, **keys)
            bucket, results = uuid.uuid4().hex, []
            s3.create_bucket(Bucket=bucket)
            for key in ["/receipt", "a b/ü~+%41", "large"]:
                s3.upload_fileobj(io.BytesIO(LARGE if key == "large" else key.encode()), bucket, key)
                results.append(digest(s3.get_object(Bucket=bucket, Key=key)["Body"].read()))
                s3.delete_object(Bucket=bucket, Key=key)
            return results

        self.assertEqual(self.compare("s3", scenario)[::2], [digest(b"/receipt"), digest(LARGE)])

    def test_grpc_streams(self):
        def scenario(url, _):
            scheme, target = url.split("://")
            credentials = grpc.ssl_channel_credentials(self.testbed.certificate.read_bytes())
            with grpc.secure_channel(target, credentials) if scheme == "https" else grpc.insecure_channel(target) as channel:
                unread = channel.unary_stream("/bakery.Till/Download")(b"", timeout=120)
                requests, sizes = queue.SimpleQueue(), []
                echoes = channel.stream_stream("/bakery.Till/Echo")(iter(requests.get, None), timeout=120)
                for size in [1, 100_000, 1, 1 << 20, 1]:
                    requests.put(bytes(size))
                    sizes.append(len(next(echoes)))
                    time.sleep(0.5)
                requests.put(None)
                uploaded = channel.stream_unary("/bakery.Till/Upload")(iter([bytes(1 << 20)] * 20), timeout=120)
                failure = channel.unary_unary("/bakery.Till/Fail").future(b"", timeout=120)
                return sizes, list(echoes), uploaded, failure.code(), failure.details(), sum(map(len, unread))

        self.assertEqual(self.compare("grpc", scenario)[-3:], (grpc.StatusCode.NOT_FOUND, "no such loaf", 60 << 20))

    def test_server_sent_events(self):
        def scenario(url, _):
            curl = ["curl", "--silent", "--fail", "--no-buffer", "--max-time", "60", "--cacert", self.testbed.certificate, f"{url}/events"]
            events = []
            with subprocess.Popen(curl, stdout=subprocess.PIPE, text=True) as stream:
                for line in filter(str.strip, stream.stdout):
                    events.append(line)
                    run(*curl, "--data", "confirmed")
            return events, stream.returncode

        self.assertEqual(self.compare("web", scenario), ([f"data: {number}\n" for number in range(5)], 0))

    def test_websocket_of_a_browser(self):
        def scenario(url, directory):
            flags = ["--headless", "--no-sandbox", "--ignore-certificate-errors", "--disable-background-networking"]
            flags += ["--no-proxy-server", "--remote-debugging-port=0", f"--user-data-dir={directory}"]
            with subprocess.Popen(["chromium", *flags, f"{url}/page"], stderr=subprocess.DEVNULL, start_new_session=True) as browser:
                try:
                    with urllib.request.urlopen(f"http://{ADDRESS}:{PORTS['web']}/report", timeout=120) as report:
                        return json.load(report)
                finally:
                    os.killpg(browser.pid, signal.SIGKILL)

        self.assertEqual(self.compare("web", scenario), {"code": 1000, "received": [1, 70000, 1000000, 1, 2, 3]})


class OldestHaproxy(Applications, unittest.TestCase):
    haproxy = "3.2"


class NewestHaproxy(Applications, unittest.TestCase):
    haproxy = "3.4"
