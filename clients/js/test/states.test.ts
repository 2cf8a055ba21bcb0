import assert from "node:assert/strict";
import { test } from "node:test";
import { inWorld, settle, type World } from "./world.js";

/** Connects and says hello. */
async function open(w: World, options = {}): Promise<void> {
  w.connect(options);
  await w.clock.pass(0);
  w.socket.hello({ pos: "e-0" });
  await settle();
  assert.equal(w.push.state, "open");
}

test("messages arrive, and the next line goes on behind them", inWorld(async w => {
  await open(w, { pos: "old-7" });
  assert.equal(w.socket.url.replace(/page=[^&]+/, "page=P"), "wss://push.example/connect?resume=1&reports=1&waited=0&page=P&samples=0&ping=text&network=other&last=old-7&gpos=%40&gaps=lost");
  assert.deepEqual(w.socket.protocols, ["push.v1"]);
  w.socket.say({ seq: 1, pos: "e-1", user: "a", data: 1 }, { type: "ping" }, { seq: 2, data: "to all" });
  assert.deepEqual(w.seen, [1, "to all"]);
  assert.equal(w.push.pos, "e-1");
  w.socket.end();
  assert.ok(await w.next() <= 1000);
  assert.equal(w.socket.query.get("last"), "e-1");
  assert.deepEqual(w.states, [["open"], ["waiting", 1006], ["connecting"]]);
}));

test("only a back end ends it for good", async t => {
  const f = (code: number, first: number, state: string): Promise<void> => t.test(String(code), inWorld(async w => {
    w.random = 1;
    await open(w);
    await w.clock.pass(6000); // good
    w.socket.end(code, "word");
    assert.equal(w.push.state, state);
    assert.deepEqual(w.why, state === "closed" ? { code, reason: "word" } : { code, reason: "word", retryMs: first });
    if (state === "closed") {
      await w.clock.pass(1e6);
      assert.equal(w.sockets.length, 1);
    } else {
      assert.ok(Math.abs(await w.next() - first) < 20);
    }
  }));
  await f(4001, 0, "closed");
  for (const code of [4100, 4104, 4107, 4199]) await f(code, 8000, "waiting");
  for (const code of [1000, 1001, 1006, 1011, 1012, 3000, 4000, 4002, 4004, 4099, 4200, 4201, 4299, 4999]) await f(code, 1000, "waiting");
});

test("who is closed soon after each hello comes back ever later", inWorld(async w => {
  w.random = 1;
  const waits = [];
  await open(w);
  for (let i = 0; i < 8; i++) {
    await w.clock.pass(1000);
    w.socket.end(1012);
    waits.push(w.why?.retryMs);
    await w.next();
    w.socket.hello();
  }
  assert.deepEqual(waits, [1000, 2000, 4000, 8000, 16_000, 30_000, 30_000, 30_000]);
}));

test("a node that has said why is quoted", inWorld(async w => {
  await w.connect().clock.pass(0);
  w.socket.say({ type: "error", code: "cross_origin", message: "list its origin" });
  w.socket.end(4000, "auth");
  assert.deepEqual(w.why, { code: 4000, reason: "cross_origin: list its origin", retryMs: 500 });
  assert.deepEqual(w.errors, ["refused"]);
}));

test("a node about to stop is left when it says goodbye, which is behind all messages", inWorld(async w => {
  await open(w);
  w.socket.say({ type: "drain", after_ms: 1200 });
  await w.clock.pass(1200);
  w.socket.say({ seq: 1, pos: "e-1", data: "last" });
  w.socket.end(1012, "drain");
  assert.deepEqual(w.seen, ["last"]);
  await w.next(1000);
}));

test("timed out", inWorld(async w => {
  await w.connect().clock.pass(10_600);
  assert.deepEqual(w.why?.reason, "timed out");
  assert.ok(w.socket.closed);
  w.socket.hello(); // too late
  assert.equal(w.push.state, "waiting");
}));

test("a line that is silent is asked, and left if it does not answer", inWorld(async w => {
  await open(w);
  for (let i = 0; i < 4; i++) {
    await w.clock.pass(25_000);
    w.socket.say({ type: "ping" });
  }
  assert.equal(w.sockets.length, 1);
  assert.deepEqual(w.socket.sent, []);
  await w.clock.pass(51_000);
  assert.deepEqual(w.socket.sent, [{ type: "ping" }]);
  w.socket.say({ type: "pong" });
  await w.clock.pass(53_000);
  assert.equal(w.push.state, "open");
  await w.clock.pass(4000);
  assert.deepEqual(w.states.slice(1, 3), [["waiting", 1006], ["connecting"]]);
}));

test("after a sleep, what waits is read before the line is judged", inWorld(async w => {
  await open(w);
  const night = async (): Promise<void> => {
    w.clock.sleep(8 * 3600_000);
    await w.clock.pass(0); // all timers are overdue and run first
  };
  await night();
  assert.deepEqual(w.socket.sent, [{ type: "ping" }]);
  await night(); // between question and answer
  w.socket.say({ seq: 1, pos: "e-1", data: "of the night" });
  await w.clock.pass(20_000);
  assert.equal(w.push.state, "open");
  await night();
  await w.clock.pass(5100); // nobody is there any more
  assert.equal(w.why?.reason, "silence");
}));

test("close() in every state ends all", async t => {
  const f = (name: string, until: (w: World) => unknown, options = {}): Promise<void> => t.test(name, inWorld(async w => {
    w.connect(options);
    await until(w);
    const told = w.states.length + w.seen.length;
    w.push.close();
    w.push.close();
    assert.equal(w.push.state, "closed");
    assert.equal(w.clock.timers, 0);
    for (const socket of w.sockets) {
      assert.ok(socket.closed);
      socket.hello();
      socket.say({ data: 1 });
      socket.end();
    }
    w.push.check();
    await w.clock.pass(1e6);
    assert.equal(w.states.length + w.seen.length, told);
    assert.equal(w.clock.timers, 0);
  }));
  await f("at once", () => undefined);
  await f("asking for a token", w => w.clock.pass(5), { token: () => new Promise(() => undefined) });
  await f("connecting", w => w.clock.pass(5));
  await f("open", async w => { await w.clock.pass(0); w.socket.hello({ ttl_ms: 5000 }); });
  await f("open and silent", async w => { await w.clock.pass(0); w.socket.hello(); await w.clock.pass(52_000); });
  await f("waiting", async w => { await w.clock.pass(0); w.socket.end(); });
  await f("closed", async w => { await w.clock.pass(0); w.socket.end(4001); });
});

test("close() in every handler is the last that is heard", async t => {
  const f = (name: string): Promise<void> => t.test(name, inWorld(async w => {
    let calls = 0;
    const close = (): void => { calls++; w.push.close(); };
    w.connect({ [name]: close });
    await w.clock.pass(0);
    if (w.sockets.length) {
      w.socket.hello();
      w.socket.say({ data: 1 }, { type: "gap", reason: "overflow" }, { type: "join", group: "g", user: "u" }, { data: 2 }, { type: "gap", reason: "ttl" });
      w.socket.end();
    }
    await w.clock.pass(1e5);
    assert.equal(calls, 1);
    assert.equal(w.clock.timers, 0);
  }));
  for (const name of ["onState", "onMessage", "onGap", "onPresence", "token"]) await f(name);
});

test("a drain says where to go, and a hello when", inWorld(async w => {
  await open(w);
  w.socket.say({ type: "drain", after_ms: 0, urls: ["http://plain/connect", "https://b/connect", "https://c/connect"] });
  for (const host of ["b", "c"]) {
    w.socket.end();
    await w.next();
    assert.equal(new URL(w.socket.url).host, host);
  }
  w.socket.hello({ retry_ms: 17_000 });
  await w.clock.pass(6000);
  w.socket.end();
  assert.equal(await w.next(), 17_000);
  w.socket.end();
  await w.next();
  assert.equal(new URL(w.socket.url).host, "push.example");
}));

test("the fleet is asked where to connect, again when all have failed", inWorld(async w => {
  let asked = 0;
  const fetch = (): Promise<Response> => Promise.resolve(new Response(`{"urls":["https://gw-${++asked}/connect"],"ttl_ms":60000}\n`));
  w.connect({ fetch }, "https://push.example/v1/dispatch?region=eu");
  for (const host of ["gw-1", "gw-2"]) {
    await w.next();
    assert.match(w.socket.url, new RegExp(`^wss://${host}/connect\\?region=eu&`));
    w.socket.end();
  }
}));

test("a heartbeat that grows is no silence", inWorld(async w => {
  await open(w);
  w.socket.say({ type: "ping", ping_ms: 200_000 });
  await w.clock.pass(200_000);
  assert.deepEqual([w.socket.sent, w.sockets.length], [[], 1]);
}));

test("up is answered, refused or lost", inWorld(async w => {
  await open(w);
  const [taken, refused, lost] = [w.push.up(1), w.push.up(2), w.push.up(3)];
  assert.deepEqual(w.socket.sent[0], { type: "up", data: 1, ref: 1 });
  w.socket.say({ type: "ok", ref: 1 }, { type: "error", ref: 2, code: "busy", message: "later" });
  await Promise.all([taken, assert.rejects(refused, { code: "busy" })]);
  w.socket.end();
  await assert.rejects(lost, /no connection/);
  await assert.rejects(w.push.up(4), /no connection/);
}));

test("too many of one address is no end", inWorld(async w => {
  w.connect({ WebSocket: undefined, fetch: () => Promise.resolve(new Response(`{"code":"address","error":"many"}`, { status: 429 })) }, "https://push.example/v1/dispatch");
  await w.clock.pass(0);
  assert.deepEqual(w.states, [["waiting", 4109]]);
}));

test("a Chrome extension asks for fixed heartbeats", inWorld(async w => {
  await open(w);
  assert.equal(w.socket.query.get("network"), "other");
  Object.assign(globalThis, { chrome: { runtime: { id: "extension" } } });
  w.socket.end();
  await w.next().finally(() => Reflect.deleteProperty(globalThis, "chrome"));
  assert.ok(!w.socket.query.has("network"));
}));
