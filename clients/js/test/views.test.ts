import assert from "node:assert/strict";
import { test } from "node:test";
import { streamText, withHistory, withMissed } from "../src/views.js";
import { inWorld, settle } from "./world.js";
import type { Message, SubscriptionOptions } from "../src/index.js";

const page = { messages: [1, 2, 3].map(seq => ({ seq, data: seq })), more: false, missed: false };
const room = { ready: Promise.resolve(), pos: "g~e-0-0-9", close: () => undefined, history: () => Promise.resolve(page) };

test("a room's position stays before a line of the history whose handler is running", async () => {
  const view = withHistory(() => room, { onMessage: m => m.data === 2 ? new Promise(() => undefined) : undefined }, () => false);
  await settle();
  assert.equal(view.pos, "g~history-0-0-1");
});

test("a failed line holds the position, and the later lines arrive", async t => {
  const uncaught = t.mock.method(globalThis, "queueMicrotask", () => undefined), seen: unknown[] = [];
  const onMessage = (m: Message): void => {
    if (m.data === 2) throw new Error("failed");
    seen.push(m.data);
  };
  const view = withHistory(() => room, { onMessage }, () => false);
  await view.ready;
  let handlers: SubscriptionOptions = {};
  const resumed = withMissed(wrappers => { handlers = wrappers; return room; }, { pos: "saved", onMessage }, () => false, { after: 0, read: room.history, isOwn: () => false });
  await handlers.onMessage?.({ data: 4 });
  assert.deepEqual([seen, view.pos, resumed.pos, uncaught.mock.callCount()], [[1, 3, 1, 3, 4], "g~history-0-0-1", "saved", 2]);
});

for (const gap of [{ reason: "ttl" }, { reason: "parked" }, { reason: "replay", after: "e-0-1", pos: "e-0-5" }]) {
  test(`a page without onMessage does not acknowledge the inbox's gap ${gap.reason}`, inWorld(async w => {
    await w.connect({ onMessage: undefined }).clock.pass(0);
    w.socket.hello({ pos: "e-0-1" });
    w.socket.say({ type: "gap", ...gap }, { type: "ping", pos: "e-0-5" });
    assert.equal(w.push.pos, "e-0-1");
  }));
}

test("streamText retries a failed load, and saves no position meanwhile", inWorld(async w => {
  let failures = 2, whole = "a", handlers: SubscriptionOptions = {};
  const load = (): Promise<string> => failures-- > 0 ? Promise.reject(new Error("down")) : Promise.resolve(whole);
  const stream = streamText({ subscribe: (_, given) => { handlers = given; return room; } }, "answer", { load, onText: () => undefined });
  await w.connect().clock.pass(0);
  await w.clock.pass(3000);
  assert.deepEqual(stream.save(), { text: "a", pos: room.pos });
  await stream.ready;
  failures = 1;
  whole = "ab";
  await handlers.onGap?.({ reason: "replay" });
  assert.deepEqual(stream.save(), { text: "a", pos: "" });
  await w.clock.pass(1000);
  assert.deepEqual(stream.save(), { text: "ab", pos: room.pos });
}));

for (const [pos, joining] of [["~e-0-1-1", "1"], ["~e-0-5", null], ["", null]]) {
  test(`only a room with a gap of its own waives the node's gap: GPOS${pos}`, inWorld(async w => {
    w.connect({ pos: "e-0-5" }).push.subscribe("room", { pos: `0123456789abcdef${pos}` });
    await w.next();
    assert.equal(w.socket.query.get("joining"), joining);
    w.socket.hello({ subscribed: [1] });
    w.socket.end();
    await w.next();
    assert.equal(w.socket.query.get("joining"), null);
  }));
}
