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
