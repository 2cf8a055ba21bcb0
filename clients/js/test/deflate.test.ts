// permessage-deflate, with npm's ws and with Chromium as the other side.
import assert from "node:assert/strict";
import { once } from "node:events";
import type { Socket } from "node:net";
import { test } from "node:test";
import { WebSocket } from "ws";
import { needsBrowser, openBrowser } from "./chromium.js";
import { needsNode, Pushd, until } from "./pushd.js";

const text = (size: number): string => Array.from({ length: size / 10 }, (_, i) => `wörd${1000 + i % 977} `).join("");
const payloads = [text(10), text(300), text(5000), text(60_000)];

async function open(node: Pushd, options: WebSocket.ClientOptions = {}) {
  const ws = new WebSocket(`ws://${node.clients}/connect?user=ann&group=all`, options), frames: Record<string, unknown>[] = [];
  ws.on("message", (data: Buffer) => frames.push(JSON.parse(data.toString()) as Record<string, unknown>));
  const [{ socket }] = await once(ws, "upgrade") as [{ socket: Socket }];
  await until("hello", () => frames.length);
  return { ws, socket, frames, data: () => frames.filter(frame => "data" in frame).map(frame => frame["data"]) };
}

test("compression is off by default", needsNode, async t => {
  const { ws } = await open(await Pushd.start(t));
  assert.equal(ws.extensions, "");
  ws.terminate();
});

test("compression with ws", needsNode, async t => {
  const node = await Pushd.start(t, "--knob", "websocket.deflate=true");
  const [compressing, plain] = [await open(node, { perMessageDeflate: { threshold: 0 } }), await open(node, { perMessageDeflate: false })];
  t.after(() => { plain.ws.terminate(); });
  assert.equal(compressing.ws.extensions, "permessage-deflate");
  for (const data of payloads) await node.api("POST", "send", { group: "all", data });
  for (const client of [compressing, plain]) {
    await until("all messages", () => client.data().length === payloads.length);
    assert.deepEqual(client.data(), payloads);
  }
  assert.ok(compressing.socket.bytesRead < plain.socket.bytesRead / 2, `${compressing.socket.bytesRead} of ${plain.socket.bytesRead} bytes`);

  await node.upgrade();
  compressing.ws.send(JSON.stringify({ type: "ping", ref: 7, padding: text(20_000) }));
  await until("the answer to a compressed command", () => compressing.frames.some(frame => frame["ref"] === 7));
  const before = compressing.socket.bytesRead;
  await node.api("POST", "send", { user: "ann", data: text(60_000) });
  await until("a message after the upgrade", () => compressing.data().length > payloads.length);
  assert.ok(compressing.socket.bytesRead - before < 30_000);

  compressing.ws.send(" ".repeat(1 << 20));
  const [, reason] = await once(compressing.ws, "close") as [number, Buffer];
  assert.equal(reason.toString(), "oversize");
});

test("a slow reader gets whole compressed frames, also across an upgrade", needsNode, async t => {
  const node = await Pushd.start(t, "--knob", "websocket.deflate=true", "--knob", "queue.bytes_max=64MiB", "--knob", "queue.messages_max=1000");
  const client = await open(node);
  t.after(() => { client.ws.terminate(); });
  client.ws.pause();
  let seed = 1;
  const sent = Array.from({ length: 400 }, () => Array.from({ length: 8000 }, () => (seed = seed * 48271 % 2147483647).toString(36)).join(""));
  for (const data of sent) await node.api("POST", "send", { user: "ann", data });
  await node.upgrade();
  client.ws.resume();
  await until("all messages", () => client.data().length === sent.length);
  assert.ok(client.data().every((data, i) => data === sent[i]));
});

test("compression with Chromium", { ...needsNode, ...needsBrowser }, async t => {
  const node = await Pushd.start(t, "--knob", "websocket.deflate=true", "--cors-allow-origins", "*");
  const browser = await openBrowser();
  t.after(() => browser.close());
  const tab = await browser.newPage();
  await tab.goto(`http://${node.private}/healthz`);
  await tab.evaluate(`{ globalThis.received = []; globalThis.ws = new WebSocket("ws://${node.clients}/connect?user=ann");
    ws.onmessage = event => received.push(JSON.parse(event.data)); }`);
  await until("hello", () => tab.evaluate("received.length"));
  assert.match(await tab.evaluate("ws.extensions") as string, /^permessage-deflate/);
  await tab.evaluate(`ws.send(JSON.stringify({ type: "ping", ref: 7, padding: "a".repeat(20000) }))`);
  await until("the answer to a compressed command", () => tab.evaluate("received.some(frame => frame.ref === 7)"));
  for (const data of payloads) await node.api("POST", "send", { user: "ann", data });
  const data = (): Promise<string[]> => tab.evaluate("received.filter(frame => frame.data).map(frame => frame.data)") as Promise<string[]>;
  await until("all messages", async () => (await data()).length === payloads.length);
  assert.deepEqual(await data(), payloads);
});
