// Pages from the newest message, edits and deletions, with and without a WebSocket, against the built node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";
import { serverApi } from "../src/backend.js";
import type { Message, SocketClass, SubscriptionOptions } from "../src/index.js";
import { publisher } from "../src/publish.js";
import { connect } from "../src/rooms.js";
import { withHistory } from "../src/views.js";
import { needsNode, Pushd, until, withoutStreams } from "./pushd.js";

const into = (seen: string[]): SubscriptionOptions => ({
  onMessage: m => seen.push(m.replaced ? `${m.id}=${m.data}` : String(m.id)),
  onDelete: d => seen.push(`-${d.id}`),
  onGap: gap => seen.push(gap.reason),
});

for (const transport of ["socket", "stream", "poll"]) {
  test(`a room begins with its newest lines, and follows changes (${transport})`, needsNode, async t => {
    const node = await Pushd.start(t, "--inbox", "1", "--knob", "groups.history=room", "--knob", "queue.bytes_max=16KiB");
    const sender = publisher(`http://${node.private}`), api = serverApi(`http://${node.private}`);
    const say = (id: string): Promise<unknown> => sender.send({ group: "room", class: "stored", id, data: "x".repeat(1500) });
    for (const id of "abcdefgh") await say(id);
    const open = (): ReturnType<typeof connect> => {
      const push = connect(`http://${node.clients}/connect?user=ann`, { WebSocket: transport === "socket" ? WebSocket : false as unknown as SocketClass, fetch: transport === "poll" ? withoutStreams : fetch });
      t.after(push.close);
      return push;
    };
    const seen: string[] = [], room = open().subscribe("room", { ...into(seen), history: 5 }); // of which two fit into a page
    const expect = async (list: string[], ...want: string[]): Promise<void> => {
      await until(String(want), () => list.length >= want.length);
      assert.deepEqual(list.splice(0), want);
    };
    await expect(seen, "d", "e", "f", "g", "h");
    const away: string[] = [], leaving = open().subscribe("room", into(away));
    await leaving.ready;
    await say("i");
    await expect(seen, "i");
    await until("the live message", () => away.splice(0).includes("i")); // a node that lags sends "h" first
    leaving.close();

    await sender.send({ group: "room", id: "d", replace: true, data: "new" });
    await expect(seen, "d=new");
    await api.delete({ group: "room", id: "b" });
    await expect(seen, "-b");
    open().subscribe("room", { ...into(away), pos: leaving.pos });
    await expect(away, "d=new", "-b");

    const newest = await api.groupMessages("room", { n: 6 });
    assert.deepEqual([newest.messages.map(m => m.id).join(""), newest.more, newest.messages[0]?.replaced], ["defghi", true, true]);
    const older = await room.history({ before: newest.messages[0]!.seq, n: 5 });
    assert.deepEqual([older.messages.map(m => m.id), older.more], [["a", "c"], false]);
    await assert.rejects(room.history({ n: 0 }), { code: "bad_field" });
    await assert.rejects(sender.send({ group: "room", id: "b", replace: true, data: 1 }), { code: "not_found" });
  });
}

test("a view ends with the latest changes, however fills and live frames cross", async () => {
  const seen: string[] = [], line = { seq: 1, id: "a", time: 1, data: 0 };
  const edit = (edited: number): Message => ({ id: "a", replaced: true, time: 1, storeSeq: 1, edited, data: edited });
  let live: SubscriptionOptions = {}, entries: object[] = [line];
  const history = (): Promise<never> => Promise.resolve({ messages: entries, more: false, missed: false } as never);
  const subscribe = (handlers: SubscriptionOptions) => {
    live = handlers;
    return { ready: Promise.resolve(), pos: "", close: () => undefined, history };
  };
  await withHistory(subscribe, { ...into(seen), onGap: undefined, history: 30 }, () => false, () => false).ready;
  entries = [{ ...edit(3), seq: 3, store_seq: 1 }, { seq: 5, type: "deleted", id: "b", upto: 5 }];
  await live.onGap?.({ reason: "replay" });
  await live.onGap?.({ reason: "replay" });
  await live.onMessage?.(edit(2));
  await live.onMessage?.({ id: "b", storeSeq: 4, time: 4, data: "deleted meanwhile" });
  await live.onMessage?.({ id: "b", storeSeq: 6, time: 6, data: "another with that ID" });
  await live.onMessage?.(edit(7));
  assert.deepEqual(seen, ["a", "a=3", "-b", "b", "a=7"]);
});

for (const history of [30, undefined]) {
  test(`a reload after a deletion of all lines keeps the later ones (history: ${history})`, needsNode, async t => {
    const node = await Pushd.start(t, "--inbox", "1", "--knob", "groups.history=room");
    const sender = publisher(`http://${node.private}`), api = serverApi(`http://${node.private}`), lines = new Set<unknown>();
    const say = (id: string): Promise<unknown> => sender.send({ group: "room", class: "stored", id, data: 0 });
    const open = (pos?: string, roomPos?: string) => {
      const push = connect(`http://${node.clients}/connect?user=ann`, { WebSocket, pos });
      t.after(push.close);
      return { push, room: push.subscribe("room", { history, pos: roomPos, onMessage: m => lines.add(m.id), onDelete: () => { lines.clear(); } }) };
    };
    const { push, room } = open();
    await room.ready;
    await say("a");
    await until("the first line", () => lines.has("a"));
    const saved = [push.pos, room.pos] as const;
    push.close();
    await api.delete({ group: "room", all: true });
    await until("a later millisecond", (then => () => Date.now() > then + 1)(Date.now()));
    await say("b");
    const again = open(...saved).room;
    await until("the missed line", () => lines.has("b"));
    await say("c");
    await until("the live line", () => lines.has("c"));
    assert.deepEqual([...lines].sort(), ["b", "c"]);
    const page = await again.history({ n: 1 });
    assert.deepEqual((await again.history({ before: page.messages[0]!.storeSeq })).messages.map(m => m.id), ["b"]);
  });
}

test("a stored message can have the ID of an earlier message", async () => {
  const seen: unknown[] = [];
  let live: SubscriptionOptions = {};
  const subscribe = (handlers: SubscriptionOptions) => {
    live = handlers;
    return { ready: Promise.resolve(), pos: "", close: () => undefined, history: () => Promise.resolve({ messages: [], more: false, missed: false }) };
  };
  await withHistory(subscribe, { onMessage: m => seen.push(m.data), history: 30 }, () => false, () => false).ready;
  for (const m of [{ data: 1 }, { data: 1 }, { storeSeq: 2, time: 2, data: 2 }, { storeSeq: 2, time: 2, data: 2 }, { storeSeq: 3, time: 3, data: 3 }]) await live.onMessage?.({ id: "a", ...m });
  assert.deepEqual(seen, [1, 2, 3]);
});

for (const history of [1, true]) {
  test(`a history with a position updates the saved lines (history: ${history})`, needsNode, async t => {
    const node = await Pushd.start(t, "--inbox", "1", "--knob", "groups.history=room");
    const sender = publisher(`http://${node.private}`), api = serverApi(`http://${node.private}`), lines = new Map<unknown, unknown>();
    const say = (id: string, replace?: boolean): Promise<unknown> => sender.send({ group: "room", class: "stored", id, data: replace ? "new" : "old", replace });
    const open = (pos?: string) => {
      const push = connect(`http://${node.clients}/connect?user=ann`, { WebSocket });
      t.after(push.close);
      return { push, room: push.subscribe("room", { history, pos, onMessage: m => lines.set(m.id, m.data), onDelete: d => lines.delete(d.id) }) };
    };
    const { push, room } = open();
    await room.ready;
    for (const id of "abc") await say(id);
    await until("the lines", () => lines.size === 3);
    const { pos } = room;
    push.close();

    await api.delete({ group: "room", id: "b" });
    await say("a", true);
    for (const id of "def") await say(id);
    await open(pos).room.ready;
    assert.equal([...lines].join(" "), "a,new c,old d,old e,old f,old");
  });
}

test("a gap before the first load brings only the newest lines", async () => {
  const seen: string[] = [], lines = ["a", "b", "c"].map((id, i) => ({ seq: i + 1, id, time: i + 1, data: 0 }));
  const history = (query?: { after?: number } | number): Promise<never> => {
    const after = typeof query === "object" ? query.after : query;
    return Promise.resolve({ messages: lines.slice(after ?? -1), more: false, missed: false } as never);
  };
  let live: SubscriptionOptions = {}, join = (): void => undefined;
  const room = withHistory(handlers => {
    live = handlers;
    return { ready: new Promise<void>(resolve => { join = resolve; }), pos: "", close: () => undefined, history };
  }, { ...into(seen), history: 1 }, () => false, () => false);
  const gap = live.onGap?.({ reason: "replay" });
  join();
  await Promise.all([gap, room.ready]);
  assert.deepEqual(seen, ["c", "replay"]);
});
