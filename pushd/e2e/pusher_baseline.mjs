// The baseline of BenchmarkPusher: the least that a Pusher server on Node and the ws package can do. It checks no
// signature, limits nothing, sends no heartbeats, and encodes each event once.
import http from "node:http";
import { WebSocketServer } from "ws";

const channels = new Map();
const server = http.createServer((request, response) => {
  if (request.url.startsWith("/debug/pprof/heap")) {
    globalThis.gc();
    return response.end(`HeapAlloc = ${process.memoryUsage().heapUsed}`);
  }
  let body = "";
  request.on("data", (part) => (body += part)).on("end", () => {
    const { name, channel, data } = JSON.parse(body);
    const frame = Buffer.from(JSON.stringify({ event: name, channel, data }));
    for (const socket of channels.get(channel) ?? []) socket.send(frame, { binary: false });
    response.end("{}");
  });
});

let sockets = 0;
function subscribe(message) {
  const { channel } = JSON.parse(message).data;
  channels.set(channel, (channels.get(channel) ?? new Set()).add(this));
  this.send(JSON.stringify({ event: "pusher_internal:subscription_succeeded", channel, data: "{}" }));
}
new WebSocketServer({ server, clientTracking: false }).on("connection", (socket) => {
  socket.on("message", subscribe);
  socket.send(JSON.stringify({ event: "pusher:connection_established", data: `{"socket_id":"1.${++sockets}","activity_timeout":30}` }));
});
server.listen(0, "127.0.0.1", () => console.log(`127.0.0.1:${server.address().port}`));
