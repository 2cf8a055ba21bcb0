import assert from "node:assert/strict";
import { test } from "node:test";
import { streamText, withHistory, withMissed } from "../src/views.js";
import { inWorld, settle } from "./world.js";
import type { Gap, Message, SubscriptionOptions } from "../src/index.js";

const page = { messages: [1, 2, 3].map(seq => ({ seq, data: seq })), more: false, missed: false };
const room = { ready: Promise.resolve(), pos: "g~e-0-0-9", close: () => undefined, history: () => Promise.resolve(page) };

test("a room's position stays before a line of the history whose handler is running", async () => {
  const view = withHistory(() => room, { onMessage: m => m.data === 2 ? new Promise(() => undefined) : undefined }, () => false, () => false);
  await settle();
  assert.equal(view.pos, "g~history-0-0-1");
});

test("a failed line holds the position, and the later lines arrive", async t => {
  const uncaught = t.mock.method(globalThis, "queueMicrotask", () => undefined), seen: unknown[] = [];
  const onMessage = (m: Message): void => {
    if (m.data === 2) throw new Error("failed");
    seen.push(m.data);
  };
  const view = withHistory(() => room, { onMessage }, () => false, () => false);
  await view.ready;
  let handlers: SubscriptionOptions = {};
  const resumed = withMissed(wrappers => { handlers = wrappers; return room; }, { pos: "saved", onMessage }, () => false, { after: 0, read: room.history, isOwn: () => false });
  await handlers.onMessage?.({ data: 4 });
  assert.deepEqual([seen, view.pos, resumed.pos, uncaught.mock.callCount()], [[1, 3, 1, 3, 4], "g~history-0-0-1", "saved", 2]);
});

test("after a gap, the history omits the lines that were sent with except", async () => {
  const messages = [{ seq: 1, data: "own, earlier" }], seen: unknown[] = [];
  let handlers: SubscriptionOptions = {};
  const subscribe = (wrappers: SubscriptionOptions): typeof room => {
    handlers = wrappers;
    return { ...room, history: () => Promise.resolve({ ...page, messages: messages as never }) };
  };
  await withHistory(subscribe, { onMessage: m => seen.push(m.data) }, () => false, m => String(m.data).startsWith("own")).ready;
  messages.push({ seq: 2, data: "own" }, { seq: 3, data: "other" });
  await handlers.onGap?.({ reason: "replay" });
  assert.deepEqual(seen, ["own, earlier", "other"]);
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

/** A view with history on a store that keeps so many lines. */
async function historyView(kept: number, options: SubscriptionOptions = {}): Promise<{ lines: number[]; seen: unknown[]; live: Required<SubscriptionOptions> }> {
  const lines = [1], seen: unknown[] = [];
  let live!: Required<SubscriptionOptions>;
  const history = (query: { after?: number } | number = 0): Promise<typeof page> => {
    const after = typeof query === "number" ? query : query.after ?? 0;
    const later = lines.filter(seq => seq > after);
    return Promise.resolve({ messages: later.slice(-kept).map(seq => ({ seq, data: seq })), more: false, missed: later.length > kept });
  };
  const subscribe = (handlers: SubscriptionOptions): typeof room => {
    live = handlers as Required<SubscriptionOptions>;
    return { ...room, history };
  };
  await withHistory(subscribe, { onMessage: m => { if (m.storeSeq) seen.push(m.data); }, onGap: gap => seen.push(gap.reason), ...options }, () => false, () => false).ready;
  return { lines, seen, live };
}
const storedGap = { reason: "replay", after: "e-0-1-1" };

test("the history hides only a gap that it fills", async () => {
  const f = async (gap: Gap, want: unknown[], kept = 100, options: SubscriptionOptions = {}): Promise<void> => {
    const { lines, seen, live } = await historyView(kept, options);
    lines.push(2, 3);
    await live.onGap(gap);
    assert.deepEqual(seen, want);
  };
  await f({ reason: "replay", groups: ["g"] }, [1, "replay", 2, 3]);
  await f({ reason: "groups", groups: ["g"] }, [1, "groups", 2, 3]);
  await f({ reason: "overflow" }, [1, "overflow", 2, 3]);
  await f(storedGap, [1, 2, 3]);
  await f(storedGap, [1, "replay", 3], 1);
  await f(storedGap, [1, "replay", 2, 3], 100, { onPresence: () => undefined });
});

test("a failed onGap keeps no line back, and its retry reaches the handler", async () => {
  let calls = 0;
  const { lines, seen, live } = await historyView(1, { onGap: () => { if (!calls++) throw new Error("502"); } });
  lines.push(2, 3);
  await assert.rejects(live.onGap(storedGap) as Promise<void>, /502/);
  assert.deepEqual(seen, [1, 3]);
  await live.onGap(storedGap);
  assert.deepEqual([seen, calls], [[1, 3], 2]);
});

test("each line comes once, however many messages surround a gap", async () => {
  const f = async (kept: number, before: number, ordinary: number, missed: number): Promise<void> => {
    const { lines, seen, live } = await historyView(kept);
    const store = (count: number): number[] => Array.from({ length: count }, () => lines.push(lines.length + 1));
    for (const seq of store(before)) await live.onMessage({ storeSeq: seq, data: seq });
    for (let n = 0; n < ordinary; n++) await live.onMessage({ id: `typing-${n}`, data: 0 });
    const replayed = store(missed);
    await live.onGap(storedGap);
    for (const seq of replayed) await live.onMessage({ storeSeq: seq, data: seq });
    assert.deepEqual(seen, lines);
  };
  await f(100, 5, 1000, 1);
  await f(100, 500, 0, 1);
  await f(5000, 1500, 0, 1500);
});

test("a restore repeats no line of a long room", async () => {
  const lines = (firstSeq: number, length: number) => Array.from({ length }, (_, i) => ({ seq: firstSeq + i, id: `m${i}`, time: 1 + Math.floor(i / 7), data: i }));
  let messages = lines(1, 1200), handlers: SubscriptionOptions = {}, gaps = 0;
  const seen: unknown[] = [];
  const subscribe = (wrappers: SubscriptionOptions): typeof room => {
    handlers = wrappers;
    return { ...room, history: () => Promise.resolve({ ...page, messages }) };
  };
  await withHistory(subscribe, { onMessage: m => seen.push(m.data), onGap: () => gaps++ }, () => false, () => false).ready;
  messages = lines(5000, 1201);
  await handlers.onGap?.({ reason: "replay", after: "e-0-1-1200" } as Gap);
  assert.deepEqual([seen, gaps], [messages.map(m => m.data), 1]);
});
