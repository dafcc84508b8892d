// Sends one request over cleartext HTTP/2 with a timing that curl cannot produce, and prints its status.
//
// usage: node http2-request.mjs ADDRESS:PORT HEADERS_AS_JSON cancel      cancels the stream when standard input closes
//        node http2-request.mjs ADDRESS:PORT HEADERS_AS_JSON late BODY   sends the body 100 ms after the headers
import { once } from "node:events";
import http2 from "node:http2";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

const [address, headers, timing, body] = process.argv.slice(2);
const session = http2.connect(`http://${address}`);
const stream = session.request(JSON.parse(headers));
if (timing === "cancel") {
  await once(process.stdin.resume(), "end");
  stream.close(http2.constants.NGHTTP2_CANCEL);
  await once(stream, "close");
} else {
  const response = once(stream, "response");
  await sleep(100);
  stream.end(body).resume();
  process.stdout.write(String((await response)[0][":status"]));
}
session.close();
