// Where WebSockets do not get through, requests do.
import assert from "node:assert/strict";
import { test } from "node:test";
import { connect as connectWithRooms } from "../src/rooms.js";
import { inWorld, settle, World, type Socket } from "./world.js";

/** A request that the client has made, and how it is answered. */
class Request {
  readonly query: URLSearchParams;
  answer!: (response: Response) => void;
  fail!: (error: unknown) => void;
  readonly response: Promise<Response>;
  #body?: ReadableStreamDefaultController<Uint8Array>;

  constructor(url: string, readonly init: RequestInit) {
    this.query = new URL(url).searchParams;
    this.response = new Promise((resolve, reject) => { this.answer = resolve; this.fail = reject; });
    init.signal?.addEventListener("abort", () => { this.fail(init.signal?.reason); });
  }

  async say(...frames: object[]): Promise<void> {
    await this.bytes(new TextEncoder().encode(frames.map(frame => JSON.stringify(frame) + "\n").join("")));
  }

  async bytes(bytes: Uint8Array): Promise<void> {
    if (!this.#body) this.answer(new Response(new ReadableStream({ start: body => { this.#body = body; } })));
    this.#body?.enqueue(bytes);
    await settle();
  }

  async end(): Promise<void> {
    this.#body?.close();
    await settle();
  }
}

const byRequest = (run: (w: World, requests: Request[], next: () => Promise<Request>) => Promise<void>) => inWorld(async w => {
  const requests: Request[] = [];
  w.connect({
    fetch: (url, init) => {
      requests.push(new Request(url as string, init ?? {}));
      return requests.at(-1)!.response;
    },
    token: () => "t",
  });
  const next = async (): Promise<Request> => { // fails all WebSockets on the way
    for (const count = requests.length; requests.length === count;) {
      if (!w.socket.closed) w.socket.end();
      const sockets = w.sockets.length;
      await w.clock.pass(60_000, () => requests.length > count || w.sockets.length > sockets);
    }
    return requests.at(-1)!;
  };
  await w.clock.pass(0);
  await run(w, requests, next);
});

const hello = { type: "hello", ping_ms: 25_000, pos: "e-1" };

test("a request gets through, no WebSocket does: it stays with requests until the next time", byRequest(async (w, requests, next) => {
  let r = await next();
  assert.equal(w.sockets.length, 2);
  assert.equal(new Headers(r.init.headers).get("authorization"), "Bearer t");
  await r.say(hello);
  assert.equal(w.sockets.length, 3); // the node is there, so a WebSocket may be let through now
  r = await next();
  assert.equal(w.sockets.length, 3);
  await r.say(hello, { seq: 1, pos: "e-2", data: "Grüße" });
  assert.equal(w.push.state, "open");
  assert.deepEqual(w.seen, ["Grüße"]);
  await w.clock.pass(6000);
  await r.end();
  assert.equal(requests.length, 2);
  await w.next();
  w.socket.hello();
  assert.equal(w.push.state, "open");
  assert.equal(w.socket.query.get("last"), "e-2");
}));

test("a client that has fallen back tries WebSockets again, ever more rarely", byRequest(async (w, _, next) => {
  const steady = { ...hello, ping_ms: 1e6 };
  await (await next()).say(steady);
  for (const wait of [30_000, 60_000]) {
    const r = await next();
    await r.say(steady);
    assert.equal(await w.next(100_000), wait);
    assert.ok(r.init.signal?.aborted);
  }
  w.socket.hello(steady);
  assert.equal(w.socket.query.get("last"), "e-1");
  const up = w.push.up(1);
  w.socket.say({ type: "ok", ref: w.socket.sent.at(-1)?.["ref"] });
  await up;
  await assert.rejects(w.next(500_000), /no new socket/);
}));

test("white space around a token is ignored", inWorld(async w => {
  await w.connect({ token: () => " a.b.c\r\n" }).clock.pass(0);
  assert.deepEqual(w.socket.protocols, ["push.v1", "push.token.a.b.c"]);
}));

test("a connection works behind a deep reactive proxy", inWorld(async w => {
  const reactive = <T>(value: T): T => value && typeof value === "object" && !(value instanceof Promise)
    ? new Proxy(value, { get: (target, key, receiver) => reactive(Reflect.get(target, key, receiver)) })
    : value;
  const push = reactive(w.connect().push);
  await w.clock.pass(0);
  w.socket.hello({ pos: "e-1" });
  await settle();
  assert.deepEqual([push.state, push.pos, reactive(push.subscribe("room", {})).pos], ["open", "e-1", ""]);
  push.close();
  assert.equal(push.state, "closed");
}));

test("a final refusal is an error unless onState receives it", async t => {
  const f = (name: string, onState: (() => void) | undefined, want: string[]): Promise<void> => t.test(name, inWorld(async w => {
    const errors: string[] = [], onError = (error: Error & { code: string }): void => { errors.push(`${error.code}: ${error.message}`); };
    await w.connect({ onState, onError }).clock.pass(0);
    w.socket.end(4001, "barred");
    assert.deepEqual(errors.splice(0), want);
    connectWithRooms("https://push.example/connect", { onState, onError, WebSocket: w.socket.constructor as typeof Socket });
    await w.next();
    w.socket.end(4001, "barred");
    assert.deepEqual(errors, want);
  }));
  await f("without", undefined, ["closed: barred"]);
  await f("with", () => undefined, []);
});

test("lines and letters split over chunks", byRequest(async (w, _, next) => {
  await (await next()).say(hello);
  const r = await next();
  await r.say(hello);
  const bytes = new TextEncoder().encode('{"seq":1,"data":"Grüße 🎉"}\n{"seq":2,"data":2}\n{"seq":3,"data":3}\n');
  for (const byte of bytes) await r.bytes(new Uint8Array([byte]));
  assert.deepEqual(w.seen, ["Grüße 🎉", 2, 3]);
  await r.say({ type: "close", code: 4001, reason: "kicked" });
  assert.deepEqual([w.push.state, w.why], ["closed", { code: 4001, reason: "kicked" }]);
}));

test("a proxy that keeps streams back lets polls through", byRequest(async (w, requests, next) => {
  await next(); // nothing comes back
  let r = await next();
  assert.equal(w.sockets.length, 2);
  assert.equal(r.query.get("poll"), "1");
  await r.say(hello);
  r = await next();
  assert.equal(r.query.get("poll"), "1");
  await r.say(hello, { seq: 1, pos: "e-2", data: 1 });
  await r.end();
  r = requests.at(-1)!;
  assert.deepEqual([r.query.get("poll"), r.query.get("last"), w.push.state], ["25", "e-2", "open"]);
  await r.say({ ...hello, pos: "e-2" }, { seq: 1, pos: "e-3", data: 2 });
  assert.deepEqual(w.seen, [1, 2]);
  w.push.close();
  assert.ok(r.init.signal?.aborted);
}));

test("the search for a transport adds no backoff", byRequest(async (w, _, next) => {
  w.random = 1; // the longest waits
  const after = async (ms: number, poll: string | null): Promise<Request> => {
    const start = w.clock.now, r = await next();
    assert.deepEqual([w.clock.now - start, r.query.get("poll")], [ms, poll]);
    return r;
  };
  await after(3000, null);
  await (await after(12_000, "1")).say(hello);
  await (await after(0, "1")).say(hello, { type: "close", code: 1006 });
  (await after(1000, "1")).fail(new TypeError("down"));
  await after(2000, "1"); // real failures still back off
  await after(12_000 + 4000, "1"); // a stalled node does not bring streams back
}));

test("a resume after a steady connection resets the backoff", inWorld(async w => {
  await w.connect().clock.pass(0);
  w.socket.end(4104);
  await w.next();
  w.socket.hello();
  await w.clock.pass(6000);
  w.push.subscribe("room", { pos: "0123456789abcdef" });
  await w.next();
  w.socket.end();
  assert.equal(w.why?.retryMs, 500);
}));

test("refused by a status", async t => {
  const f = (status: number, body: string, state: string, code?: number): Promise<void> => t.test(body, byRequest(async (w, _, next) => {
    (await next()).answer(new Response(body, { status }));
    await settle();
    assert.deepEqual([w.push.state, w.why?.code], [state, code]);
  }));
  const said = (code: string): string => JSON.stringify({ code, error: "no" });
  await f(403, said("barred"), "closed", 4001);
  await f(400, said("bad_request"), "connecting"); // with a new token, in case the old one is too large
  await f(503, said("shadow"), "waiting", 4004);
  await f(503, said("max_conns"), "waiting", 1006);
  await f(502, "<html>Bad Gateway", "waiting", 1006);
  await f(404, "<html>of a proxy", "waiting", 1006);
  await f(200, "<html>Log in to the hotel's network\n", "waiting", 1006);
});

test("a refused request does not end the WebSocket", async t => {
  const f = (status: number, code: string): Promise<void> => t.test(code, byRequest(async (w, _, next) => {
    const refuse = async (): Promise<void> => {
      (await next()).answer(new Response(JSON.stringify({ code, error: "the cause" }), { status }));
      await settle();
    };
    await refuse(); // the node has started just after two WebSockets have failed
    if (w.socket.closed) await w.next();
    w.socket.hello();
    assert.equal(w.push.state, "open");
    for (let outage = 0; outage < 5; outage++) await refuse(); // WebSockets have worked, so they are tried for good
    assert.notEqual(w.push.state, "closed");
    if (w.socket.closed) await w.next();
    w.socket.hello();
    assert.equal(w.push.state, "open");
  }));
  await f(403, "cross_origin");
  await f(401, "malformed");
});
