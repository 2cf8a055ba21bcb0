// Programs that were written for release 0.2.0. Never change this file.
import assert from "node:assert/strict";
import type { Programs } from "./gateway.js";
import type * as Index from "./index-0.2.0.js";
import type * as Publish from "./publish-0.2.0.js";

export const programs = ({ connect }: typeof Index, { publisher }: typeof Publish): Programs => ({
  async "a broken connection loses no message"(g) {
    const seen: unknown[] = [], { send } = publisher(g.api);
    const push = g.own(connect(g.url, { ...g.options, onMessage: m => seen.push(m.data), onGap: () => seen.push("gap") }));
    await g.until("the connection", () => push.state === "open");
    assert.equal((await send({ user: g.user, data: 1 })).delivered, 1);
    await g.until("the first message", () => seen.length);
    g.cut();
    await send({ user: g.user, data: 2 });
    await g.until("the second message", () => seen.includes(2));
    assert.deepEqual(seen, [1, 2]);
  },

  async "each page gets the stored messages after its position"(g) {
    const seen: unknown[] = [], { send } = publisher(g.api);
    let pos = "";
    for (const data of [1, 2, 3]) {
      await send({ user: g.user, class: "stored", data });
      const push = g.own(connect(g.url, { ...g.options, pos, onMessage: m => seen.push(m.data) }));
      await g.until("the message", () => seen.includes(data));
      pos = push.pos;
      push.close();
    }
    assert.deepEqual(seen, [1, 2, 3]);
  },
});

/** Release 0.2.0 joins groups only over a WebSocket. */
export const socketPrograms = ({ connect }: typeof Index, { publisher }: typeof Publish): Programs => ({
  async "a bound group reaches the connection's handler"(g) {
    const seen: unknown[] = [];
    const push = g.own(connect(g.url, { ...g.options, onMessage: m => seen.push([m.group, m.data]) }));
    await push.bind(g.group);
    await publisher(g.api).send({ group: g.group, data: 1 });
    await g.until("the message", () => seen.length);
    assert.deepEqual(seen, [[g.group, 1]]);
  },
});
