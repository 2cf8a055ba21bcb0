import assert from "node:assert/strict";
import { test } from "node:test";
import { inWorld, settle } from "./world.js";
import type { Message } from "../src/index.js";

const message = (n: number): object => ({ seq: n, pos: `e-${n}`, data: n });

test("messages wait for what a gap has to fetch", inWorld(async w => {
  let fetched: () => void = () => undefined;
  await w.connect({ onGap: g => { w.seen.push(g); return new Promise<void>(resolve => { fetched = resolve; }); } }).clock.pass(0);
  const gap = { type: "gap", reason: "replay", after: "old-1", pos: "e-4" };
  w.socket.hello();
  w.socket.say(gap, message(5), message(6));
  await settle();
  assert.deepEqual(w.seen, [gap]);
  assert.equal(w.push.pos, ""); // after a reload the gap comes again
  w.socket.end(); // what has arrived is not asked for twice
  await w.next();
  assert.equal(w.socket.query.get("last"), "e-6");
  fetched();
  await settle();
  assert.deepEqual(w.seen, [gap, 5, 6]);
  assert.equal(w.push.pos, "e-6");
}));

test("what was handled is acknowledged, now and then and at the end", inWorld(async w => {
  await w.connect({ onMessage: m => m.data === 3 ? new Promise(() => undefined) : undefined }).clock.pass(0);
  w.socket.hello({ pos: "e-0" });
  w.socket.say(message(1), message(2));
  await w.clock.pass(25_000);
  w.socket.say(message(3), message(4));
  assert.deepEqual(w.socket.sent, [{ type: "ack", pos: "e-2" }]);
  await w.clock.pass(25_000);
  w.push.close(); // 3 is not done
  assert.equal(w.socket.sent.length, 1);

  await w.connect({ pos: "e-2" }).clock.pass(0);
  w.socket.hello({ pos: "e-2" });
  w.socket.say(message(3));
  w.push.close();
  assert.deepEqual(w.socket.sent, [{ type: "ack", pos: "e-3" }]);
}));

test("a position stays until there is a new one", inWorld(async w => {
  await w.connect({ pos: "old-1" }).clock.pass(0);
  w.socket.hello(); // without a position, for a gap follows
  w.socket.end();
  await w.next();
  assert.equal(w.socket.query.get("last"), "old-1");
  w.socket.hello();
  w.socket.say({ type: "gap", reason: "replay", after: "old-1" }); // of two users: there is none
  w.socket.end();
  await w.next();
  assert.equal(w.socket.query.get("last"), "old-1");
  assert.deepEqual(w.seen, ["replay"]);
}));

test("a handler that takes too long loses messages, and is told", inWorld(async w => {
  let done: () => void = () => undefined;
  const first = new Promise<void>(resolve => { done = resolve; });
  await w.connect({ onMessage: (m: Message) => { w.seen.push(m.data); return m.data === 0 ? first : undefined; } }).clock.pass(0);
  w.socket.hello();
  for (let n = 0; n <= 1001; n++) w.socket.say(message(n));
  w.socket.say(message(1002));
  assert.deepEqual(w.seen, [0]);
  done();
  await settle();
  assert.deepEqual(w.seen, [0, "overflow", 1002]);
  assert.equal(w.push.pos, "e-1002");
}));

test("what a handler throws is the application's error, and the next message comes", inWorld(async w => {
  const errors: unknown[] = [];
  const others = process.listeners("uncaughtException");
  process.removeAllListeners("uncaughtException").on("uncaughtException", e => errors.push(e.message));
  try {
    await w.connect({
      onMessage: m => { w.seen.push(m.data); throw new Error(`message ${String(m.data)}`); },
      onGap: () => Promise.reject(new Error("gap")),
      onState: state => { throw new Error(state); },
    }).clock.pass(0);
    w.socket.hello();
    w.socket.say(message(1), { type: "gap", reason: "ttl" }, message(2));
    await w.clock.pass(1);
    assert.deepEqual(w.seen, [1, 2]);
    assert.deepEqual(errors, ["open", "message 1", "gap", "message 2"]);
  } finally {
    process.removeAllListeners("uncaughtException");
    for (const other of others) process.on("uncaughtException", other);
  }
}));

test("who comes and goes is told in order with messages", inWorld(async w => {
  await w.connect({ onPresence: p => { w.seen.push(`${p.user} ${p.type} ${p.group}`); } }).clock.pass(0);
  w.socket.hello();
  w.socket.say(message(1), { seq: 2, type: "join", group: "g", user: "u" }, message(3), { seq: 4, type: "leave", group: "g", user: "u" }, { type: "news of a later release" });
  assert.deepEqual(w.seen, [1, "u join g", 3, "u leave g"]);
}));

test("on a concurrent connection, a hanging handler holds up only itself and the position", inWorld(async w => {
  let done: () => void = () => undefined;
  const hanging = new Promise<void>(resolve => { done = resolve; }), slow: unknown[] = [], fast: unknown[] = [];
  const pos = "0123456789abcdef", stored = (group: string, n: number): object => ({ group, pos: `e-0-1-${n}`, data: n });
  w.connect({ concurrent: true, onMessage: undefined });
  const room = w.push.subscribe("slow", { pos, onMessage: m => { slow.push(m.data); return hanging; }, onGap: gap => slow.push(gap.reason) });
  w.push.subscribe("fast", { pos, onMessage: m => fast.push(m.data), onGap: gap => fast.push(gap.reason) });
  await w.clock.pass(0);
  w.socket.hello({ pos: "e-0-1-1", subscribed: [1, 1] });
  for (let n = 2; n <= 1003; n++) w.socket.say(stored("slow", n));
  w.socket.say(stored("fast", 2000));
  assert.deepEqual([slow, fast, w.push.pos, room.pos], [[2], [2000], "e-0-1-1", pos + "~e-0-1-1"]);
  done();
  await settle();
  assert.deepEqual([slow, fast, w.push.pos], [[2, "overflow", 1003], [2000], "e-0-1-2000"]);

  w.socket.say(stored("slow", 2001), stored("slow", 2002), stored("fast", 2003));
  room.close(); // 2002 reaches no handler
  await settle();
  assert.equal(w.push.pos, "e-0-1-2001");
}));

test("a failed onGap is called again, and then acknowledgements continue", t => inWorld(async w => {
  const uncaught = t.mock.method(globalThis, "queueMicrotask", () => undefined), start = w.clock.now, calls: number[] = [];
  await w.connect({ onGap: () => { if (calls.push(w.clock.now - start) < 4) throw new Error("502"); } }).clock.pass(0);
  w.socket.hello({ pos: "e-0-1" });
  w.socket.say({ type: "gap", reason: "replay", after: "e-0-1", pos: "e-4-1" }, { pos: "e-4-2", data: 1 });
  await w.clock.pass(3000);
  assert.deepEqual([w.seen, w.push.pos, w.socket.sent], [[1], "e-0-1", []]);
  await w.clock.pass(2000);
  assert.deepEqual([calls, uncaught.mock.callCount()], [[0, 500, 1500, 3500], 3]);
  assert.deepEqual(w.socket.sent, [{ type: "ack", pos: "e-4-2" }]);
})());

test("equal gaps share their retries, which hold a subscription's position and end with the connection", t => inWorld(async w => {
  t.mock.method(globalThis, "queueMicrotask", () => undefined);
  const gpos = (n: number): string => String(n).repeat(16), gap = { type: "gap", reason: "replay", group: "g", gpos: gpos(2) };
  let calls = 0, failing = true;
  const room = w.connect().push.subscribe("g", { pos: gpos(1), onMessage: () => undefined, onGap: () => { calls++; if (failing) throw new Error("502"); } });
  await w.clock.pass(0);
  w.socket.hello({ subscribed: [1] });
  w.socket.say(gap, gap, gap, { group: "g", gpos: gpos(3), data: 1 });
  assert.equal(room.pos, gpos(1));
  failing = false;
  await w.clock.pass(10_000);
  w.socket.say({ group: "g", gpos: gpos(4), data: 2 });
  assert.deepEqual([calls, room.pos], [4, gpos(4)]);
  failing = true;
  w.socket.say(gap);
  w.push.close();
  await w.clock.pass(60_000);
  assert.equal(calls, 5);
})());

test("a message without a handler holds only the user's part of the position", async t => {
  const f = (start: string, skipped: string, line: string, want: string): Promise<void> => t.test(start, inWorld(async w => {
    w.connect({ onMessage: undefined }).push.subscribe("g", { onMessage: () => undefined });
    await w.clock.pass(0);
    w.socket.hello({ pos: start });
    w.socket.say({ user: "ann", pos: skipped, data: 1 });
    assert.equal(w.push.pos, start);
    w.socket.say({ group: "g", pos: line, data: 2 });
    assert.equal(w.push.pos, want);
  }));
  await f("e-0-5-5", "e-1-5-5", "e-1-5-9", "e-0-5-9");
  await f("e-0-5", "e-0-6", "e-0-6-9", "e-0-5-9");
  await f("e-0-0-0-5", "e-0-6-0-5", "e-0-6-9", "e-0-0-9-5");
  await f("e-0-6-0-5", "e-0-7-0-5", "e-0-7-9", "e-0-6-9");
  await f("e-3", "e-4", "etag-4-6-9", "etag-3-0-9");
  await f("old-3-5", "old-3-6", "new-1-6-9", "new-1-5-9");
});
