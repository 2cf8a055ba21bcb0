// Streamed answers on each transport, against the built node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";
import { Answers } from "../src/answers.js";
import type { Answer } from "../src/api.js";
import { serverApi } from "../src/backend.js";
import type { SocketClass } from "../src/index.js";
import { publisher } from "../src/publish.js";
import { connect } from "../src/rooms.js";
import { needsNode, Pushd, until, withoutStreams } from "./pushd.js";

for (const transport of ["socket", "stream", "poll"]) {
  test(`a page that joins or reloads midway gets the whole answer (${transport})`, needsNode, async t => {
    const node = await Pushd.start(t, "--inbox", "1");
    let requests = 0;
    const sender = publisher(`http://${node.private}`, {
      async fetch(url, init) { // every other response is lost
        const response = await fetch(url, init);
        if (requests++ % 2) return response;
        await response.text();
        throw new Error("lost");
      },
    });
    const open = (pos?: string): { seen: { answer?: Answer; messages: unknown[] }; room: { ready: Promise<void>; pos: string }; close: () => void } => {
      const push = connect(`http://${node.clients}/connect?user=ann`, {
        WebSocket: transport === "socket" ? WebSocket : false as unknown as SocketClass, fetch: transport === "poll" ? withoutStreams : fetch,
      });
      t.after(push.close);
      const seen: { answer?: Answer; messages: unknown[] } = { messages: [] };
      const room = push.subscribe("room", { pos, onAnswer(answer) { seen.answer = answer; }, onMessage: m => seen.messages.push([m.id, m.data]) });
      return { seen, room, close: push.close };
    };
    const first = open();
    await first.room.ready;
    const answer = sender.answer({ group: "room", class: "stored", from: "bot" });
    answer.append("ha");
    answer.append("ha\ud83d");
    await until("the first chunks", () => first.seen.answer?.text === "haha\ud83d");
    const pages = [first, open(), open(first.room.pos)];
    await until("the text so far", () => pages.every(page => page.seen.answer?.text === "haha\ud83d"));
    answer.append("\ude00");
    await answer.done();
    await until("the message", () => pages.every(page => page.seen.messages.length));
    for (const { seen } of pages) {
      assert.deepEqual(seen, { answer: { id: answer.id, group: "room", from: "bot", text: "haha😀", done: true }, messages: [[answer.id, "haha😀"]] });
    }
  });
}

test("a back end reads groups, last values and policies", needsNode, async t => {
  const node = await Pushd.start(t), api = serverApi(`http://${node.private}`);
  assert.equal(await api.lastValue("room"), undefined);
  await api.broadcast({ group: "room", data: 7, retain: true });
  const push = connect(`http://${node.clients}/connect?user=ann`, { WebSocket });
  t.after(push.close);
  await push.bind("room");
  assert.equal((await api.lastValue("room"))?.data, 7);
  assert.deepEqual(await api.groups(), { groups: [{ group: "room", connections: 1 }] });
  assert.equal((await api.policy("room")).retain, "memory");
});

test("a missing chunk is requested once, and late chunks are ignored", () => {
  const seen: string[] = [], answers = new Answers(a => seen.push(`${a.text}${a.done ? "!" : ""}`), () => seen.push("request"));
  const chunk = (number: number, data: string, append = true): void => { answers.add({ type: "chunk", id: "a", group: "g", chunk: number, append, data }); };
  chunk(1, "a", false);
  chunk(3, "c");
  chunk(4, "d");
  chunk(4, "abcd", false);
  chunk(4, "d");
  answers.add({ id: "a", group: "g", data: "a late placeholder" });
  answers.add({ id: "a", group: "g", data: "abcde" });
  chunk(5, "e");
  assert.deepEqual(seen, ["a", "request", "abcd", "abcde!"]);
});
