// Programs that were written for release 0.4.0. Never change this file.
import assert from "node:assert/strict";
import type * as Backend from "./backend-0.4.0.js";
import type { Programs } from "./gateway.js";
import type * as Index from "./index-0.4.0.js";
import type * as Publish from "./publish-0.4.0.js";
import type * as Rooms from "./rooms-0.4.0.js";

const into = (seen: unknown[]): Index.SubscriptionOptions => ({ onMessage: m => seen.push(m.data), onGap: gap => seen.push(gap.reason) });

export const programs = ({ connect }: typeof Index, { publisher }: typeof Publish, rooms: typeof Rooms, backend: typeof Backend): Programs => ({
  async "the user's messages wait for a page that has a handler"(g) {
    const lines: unknown[] = [], seen: unknown[] = [], { send } = publisher(g.api);
    const first = g.own(connect(g.url, g.options));
    await first.subscribe(g.group, into(lines)).ready;
    await send({ user: g.user, data: "ordinary" });
    await send({ user: g.user, class: "stored", data: "stored" });
    await send({ group: g.group, class: "stored", data: "line" });
    await g.until("the line", () => lines.length);
    first.close();
    g.own(connect(g.url, { ...g.options, pos: first.pos, onMessage: m => seen.push(m.data) }));
    await g.until("both messages", () => seen.length > 1);
    assert.deepEqual(seen.sort(), ["ordinary", "stored"]);
  },

  async "a room that has missed a stored line gets a gap"(g) {
    const seen: unknown[] = [], { send } = publisher(g.api);
    const first = g.own(connect(g.url, g.options)), room = first.subscribe(g.group, into(seen));
    await room.ready;
    await send({ group: g.group, class: "stored", data: 1 });
    await send({ group: g.group, data: 2 });
    await g.until("both messages", () => seen.length > 1);
    first.close();
    await send({ group: g.group, class: "stored", data: 3 });
    g.own(connect(g.url, g.options)).subscribe(g.group, { ...into(seen), pos: room.pos });
    await g.until("the gap", () => seen.length > 2);
    assert.equal(seen[2], "groups");
  },

  async "a new subscription replaces the one that a removal has ended"(g) {
    const seen: unknown[] = [], api = backend.serverApi(g.api), push = g.own(connect(g.url, g.options));
    await push.subscribe(g.group, into(seen)).ready;
    await api.removeMember(g.group, g.user);
    await g.until("the removal", () => seen.length);
    await assert.rejects(push.subscribe(g.group, into(seen)).ready, { reason: "removed" });
    await api.addMember(g.group, g.user);
    await push.subscribe(g.group, into(seen)).ready;
    await publisher(g.api).send({ group: g.group, data: 1 });
    await g.until("the message", () => seen.includes(1));
    assert.deepEqual(seen, ["removed", 1]);
  },

  async "a room with history shows the stored lines first"(g) {
    const group = "room:" + g.group, seen: unknown[] = [], { send } = publisher(g.api);
    for (const data of [1, 2]) await send({ group, class: "stored", data });
    await g.own(rooms.connect(g.url, { ...g.options, concurrent: true })).subscribe(group, { ...into(seen), history: true }).ready;
    await send({ group, class: "stored", data: 3 });
    await g.until("the live line", () => seen.includes(3));
    assert.deepEqual(seen, [1, 2, 3]);
  },
});
