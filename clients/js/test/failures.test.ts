// Proxies, early tokens, failing handlers, throttled tabs and incomplete platforms.
import assert from "node:assert/strict";
import { test } from "node:test";
import { publisher } from "../src/publish.js";
import { inWorld, settle, type World } from "./world.js";

const respond = (status: number, body: unknown) => (): Promise<Response> => Promise.resolve(new Response(JSON.stringify(body) + "\n", { status }));
const codeOf = (promise: Promise<unknown>): Promise<unknown> => promise.then(() => "resolved", (error: unknown) => (error as { code?: string }).code);

/** Answers the newest command. */
async function answer(w: World, frame: object): Promise<void> {
  w.socket.say({ ref: w.socket.sent.at(-1)!["ref"], ...frame });
  await settle();
}

const proxyAnswers: [number, unknown][] = [
  [404, { message: "no Route matched" }],
  [404, { code: 5, error: "Not Found" }],
  [404, { code: "FST_ERR_NOT_FOUND", error: "Not Found" }],
  [403, { error: { code: "forbidden" } }],
  [401, { message: "Unauthorized" }],
  [400, null],
  [200, { data: "maintenance" }],
];

test("a proxy's own JSON neither closes the client nor reaches a handler", async t => {
  for (const [status, body] of proxyAnswers) await t.test(`${status} ${JSON.stringify(body)}`, inWorld(async w => {
    await w.connect({ WebSocket: undefined, fetch: respond(status, body), token: () => "t" }).clock.pass(60_000);
    assert.deepEqual([w.push.state, w.seen], ["waiting", []]);
  }));
});

test("the publisher tries again after a proxy's own JSON", inWorld(async w => {
  const responses = [...proxyAnswers.map(([status, body]) => respond(status, body)), respond(200, { line: 1, delivered: 1 })];
  w.connect();
  const sent = publisher("http://node", { fetch: () => responses.shift()!() }).send({ user: "ann", data: 1 });
  await w.clock.pass(40_000);
  assert.deepEqual(await sent, { delivered: 1 });
}));

test("a stored message that the store has not confirmed is sent again", inWorld(async w => {
  const responses = [respond(200, { line: 1, pending: 1 }), respond(200, { line: 1, stored: 1 }), respond(200, { line: 1, pending: 1 })];
  w.connect();
  const push = publisher("http://node", { fetch: () => responses.shift()!() });
  const sent = push.send({ user: "ann", class: "stored", data: 1 });
  await w.clock.pass(1000);
  assert.deepEqual([await sent, await push.send({ user: "ann", data: 1 })], [{ delivered: 0, stored: 1 }, { delivered: 0, pending: 1 }]);
}));

test("the publisher splits a request that a proxy finds too large", async () => {
  const fetch = (_: unknown, init?: RequestInit): Promise<Response> => {
    const body = init!.body as string;
    return body.length > 100 ? respond(413, "")() : Promise.resolve(new Response(body.match(/\n/g)!.map((_, i) => `{"line":${i + 1},"delivered":1}\n`).join("")));
  };
  const push = publisher("http://node", { fetch });
  const codes = await Promise.all([1, 2, "x".repeat(100), 3].map(data => codeOf(push.send({ user: "ann", data }))));
  assert.deepEqual(codes, ["resolved", "resolved", "oversize", "resolved"]);
});

test("the publisher gives each message an id, and each error a code", inWorld(async w => {
  w.connect();
  let url, body = "";
  const push = publisher("http://node/", { fetch: (to, init) => { url = to; body = init!.body as string; return respond(200, { line: 1 })(); } });
  await push.send({ user: "ann", data: 1, id: undefined });
  assert.match(body, /"id":"[^"]+:1"/);
  assert.equal(url, "http://node/v1/publish?results=each");
  assert.equal(await codeOf(push.send({ user: "ann", data: 1n })), "bad_json");
  assert.equal(await codeOf(publisher([]).send({ user: "ann", data: 1 })), "unreachable");
  assert.equal(await codeOf(publisher("127.0.0.1:7401").send({ user: "ann", data: 1 })), "unreachable");
  const hanging = codeOf(publisher("http://node", { token: () => new Promise(() => undefined) }).send({ user: "ann", data: 1 }));
  await w.clock.pass(70_000);
  assert.equal(await hanging, "unreachable");
}));

test("a token that is too early is kept and tried again", inWorld(async w => {
  let tokens = 0;
  const message = "the token's nbf is ahead";
  await w.connect({ token: () => `t${++tokens}`, onError: () => undefined }).clock.pass(0);
  w.socket.say({ type: "error", code: "claims", message });
  w.socket.end(4000, "auth");
  await w.next();
  assert.equal(w.socket.token, "t1");
  w.socket.hello({ ttl_ms: 20_000 });
  await w.clock.pass(10_000);
  await answer(w, { type: "error", code: "login", message });
  await w.clock.pass(5000);
  assert.deepEqual(w.socket.sent.map(command => command["token"]), ["t2", "t2"]);
}));

test("a WebSocket returns when a busy node has told it to", inWorld(async w => {
  await w.connect().clock.pass(0);
  w.socket.say({ type: "error", code: "busy", message: "too many clients are logging in", retry_ms: 17_250 });
  w.socket.end(4112, "busy");
  assert.equal(await w.next(), 17_250);
}));

test("a request returns when a busy node has told it to", inWorld(async w => {
  await w.connect({ WebSocket: undefined, fetch: respond(503, { code: "busy", error: "too many clients are logging in", retry_ms: 17_250 }) }).clock.pass(5000, () => w.push.state === "waiting");
  assert.equal(w.why?.retryMs, 17_250);
}));

test("a message whose handler fails is never acknowledged", inWorld(async w => {
  const others = process.listeners("uncaughtException");
  process.removeAllListeners("uncaughtException").on("uncaughtException", () => undefined);
  try {
    await w.connect({ onMessage: m => m.data === 2 ? Promise.reject(new Error("the database is down")) : undefined }).clock.pass(0);
    w.socket.hello({ pos: "e-0" });
    w.socket.say(...[1, 2, 3].map(n => ({ seq: n, pos: `e-${n}`, data: n })));
    await w.clock.pass(25_000);
    assert.deepEqual(w.socket.sent, [{ type: "ack", pos: "e-1" }]);
    w.socket.end();
    await w.next();
    assert.deepEqual([w.socket.query.get("last"), w.socket.query.get("ack")], ["e-3", "0"]);
    w.socket.hello({ pos: "e-3" });
    w.push.close();
    assert.deepEqual([w.push.pos, w.socket.sent], ["e-1", []]);
  } finally {
    process.removeAllListeners("uncaughtException");
    for (const other of others) process.on("uncaughtException", other);
  }
}));

test("a reconnect acknowledges no message that still waits for its handler", inWorld(async w => {
  let finish: () => void = () => undefined;
  await w.connect({ onMessage: () => new Promise<void>(resolve => { finish = resolve; }) }).clock.pass(0);
  w.socket.hello({ pos: "e-0" });
  w.socket.say({ seq: 1, pos: "e-1", data: 1 });
  w.socket.end();
  await w.next();
  assert.equal(w.socket.query.get("ack"), "0");
  w.socket.hello({ pos: "e-1" });
  finish();
  await w.clock.pass(25_000);
  assert.deepEqual(w.socket.sent, [{ type: "ack", pos: "e-1" }]);
}));

test("a refused bind is repeated once with a new token", inWorld(async w => {
  let tokens = 0;
  await w.connect({ token: () => ++tokens < 4 ? `t${tokens}` : new Promise(() => undefined) }).clock.pass(0);
  w.socket.hello({ ping_ms: 1e9 });
  const forbidden = { type: "error", code: "forbidden", message: "no" };
  for (const [group, last, want] of [["new", { type: "ok" }, "resolved"], ["secret", forbidden, "forbidden"]] as const) {
    const bound = codeOf(w.push.bind(group));
    for (const frame of [forbidden, { type: "ok" }, last]) await answer(w, frame);
    assert.equal(await bound, want);
  }
  assert.deepEqual(w.socket.sent.map(command => command["group"] ?? command["token"]), ["new", "t2", "new", "secret", "t3", "secret"]);
  const bound = codeOf(w.push.bind("slow")); // the function for tokens hangs now
  await answer(w, forbidden);
  await w.clock.pass(11_000);
  await answer(w, { type: "ok" });
  assert.deepEqual([await bound, w.errors], ["resolved", ["forbidden"]]);
}));

test("a group that a renewed token takes away is reported as a gap", inWorld(async w => {
  let tokens = 0;
  await w.connect({ token: () => `t${++tokens}` }).clock.pass(0);
  w.socket.hello({ ttl_ms: 20_000 });
  void w.push.bind("staff");
  await answer(w, { type: "ok" });
  await w.clock.pass(10_000);
  const forbidden = { type: "error", code: "forbidden", message: "no" };
  for (const frame of [{ type: "ok", left: ["staff"] }, forbidden, { type: "ok" }, forbidden]) await answer(w, frame);
  assert.deepEqual(w.seen, ["forbidden"]);
}));

test("every call settles, with a code", inWorld(async w => {
  await w.connect().clock.pass(0);
  assert.equal(await codeOf(w.push.up(1)), "no_connection");
  w.socket.hello();
  assert.equal(await codeOf(w.push.up(1n)), "bad_json");
  const waiting = [w.push.bind("a"), w.push.up(1)].map(codeOf);
  void w.push.bind("not awaited"); // must not become an unhandled rejection
  w.socket.end(4001);
  assert.deepEqual(await Promise.all([...waiting, codeOf(w.push.bind("b"))]), ["closed", "no_connection", "closed"]);

  const hello = new TextEncoder().encode('{"type":"hello"}\n');
  w.connect({ WebSocket: undefined, fetch: () => Promise.resolve(new Response(new ReadableStream({ start: body => { body.enqueue(hello); } }))) });
  const bound = codeOf(w.push.bind("a"));
  await w.clock.pass(1);
  assert.deepEqual([await bound, await codeOf(w.push.bind("a")), await codeOf(w.push.up(1))], ["no_websocket", "no_websocket", "no_websocket"]);
}));

test("errors that belong to no call reach onError", inWorld(async w => {
  const codes: string[] = [];
  let tokens = 0;
  await w.connect({ token: () => ++tokens === 2 ? Promise.reject(new Error("no network")) : `t${tokens}`, onError: e => codes.push(e.code) }).clock.pass(0);
  w.socket.hello({ ttl_ms: 20_000 });
  w.socket.say({ type: "error", code: "group", message: "6 of 70 groups not joined" });
  await w.clock.pass(15_000);
  await answer(w, { type: "error", code: "login", message: "no" });
  assert.deepEqual(codes, ["group", "token", "login"]);
}));

test("a tab whose timers run once a minute detects a dead connection", inWorld(async w => {
  await w.connect().clock.pass(0);
  w.socket.hello();
  const minute = async (): Promise<void> => {
    w.clock.sleep(60_000);
    await w.clock.pass(0);
  };
  for (let i = 0; i < 5; i++) {
    await minute();
    w.socket.say({ type: "pong" });
  }
  assert.equal(w.push.state, "open");
  for (let i = 0; i < 3; i++) await minute();
  assert.equal(w.why?.reason, "silence");
}));

test("the client needs neither the URL class nor a streamed body", inWorld(async w => {
  const { URL } = globalThis, urls: unknown[] = [];
  Reflect.deleteProperty(globalThis, "URL");
  try {
    const response = { ok: true, text: () => Promise.resolve('{"type":"hello"}\n{"seq":1,"data":1}\n') } as Response;
    const fetch = (url: unknown): Promise<Response> => { urls.push(url); return Promise.resolve(response); };
    await w.connect({ WebSocket: undefined, fetch }, "wss://push.example/connect?user=Zo%C3%AB&last=old#top").clock.pass(0);
  } finally {
    globalThis.URL = URL;
  }
  assert.deepEqual([urls.map(url => String(url).replace(/page=[^&]+/, "page=P")), w.seen], [["https://push.example/connect?user=Zo%C3%AB&resume=1&reports=1&waited=0&page=P&samples=0&ping=text&network=other&last=&gpos=%40&gaps=lost"], [1]]);
}));
