// Programs that were written for release 0.3.0. Never change this file.
import assert from "node:assert/strict";
import type * as Backend from "./backend-0.3.0.js";
import type { Programs } from "./gateway.js";
import type * as Index from "./index-0.3.0.js";
import type * as Publish from "./publish-0.3.0.js";
import type * as Rooms from "./rooms-0.3.0.js";

const into = (seen: unknown[]): Index.SubscriptionOptions => ({ onMessage: m => seen.push(m.data), onGap: () => seen.push("gap") });

export const programs = ({ connect }: typeof Index, { publisher }: typeof Publish, rooms: typeof Rooms, backend: typeof Backend): Programs => ({
  async "a reload with a room's position has no gap"(g) {
    const seen: unknown[] = [], { send } = publisher(g.api);
    let pos = "";
    for (const data of [1, 2, 3]) {
      const push = g.own(connect(g.url, g.options)), room = push.subscribe(g.group, { ...into(seen), pos });
      await room.ready;
      await send({ group: g.group, data });
      await g.until("the message", () => seen.includes(data));
      pos = room.pos;
      push.close();
    }
    assert.deepEqual(seen, [1, 2, 3]);
  },

  async "a page with only a room handler sees each line once"(g) {
    const seen: unknown[] = [], { send } = publisher(g.api);
    await backend.serverApi(g.api).follow(g.user, g.group);
    let pos = "";
    for (const [data, other] of [[1, "normal"], [2, "stored"], [3, "normal"]] as const) {
      const push = g.own(connect(g.url, { ...g.options, pos }));
      await push.subscribe(g.group, { onMessage: m => seen.push(m.data) }).ready;
      await send({ user: g.user, class: other, data: "for another page" });
      await send({ group: g.group, class: "stored", data });
      await g.until("the line", () => seen.includes(data));
      pos = push.pos;
      push.close();
    }
    assert.deepEqual(seen, [1, 2, 3]);
  },

  async "a member who is removed and added again gets messages"(g) {
    const seen: unknown[] = [], api = backend.serverApi(g.api), { send } = publisher(g.api);
    await g.own(connect(g.url, g.options)).subscribe(g.group, { onMessage: m => seen.push(m.data) }).ready;
    await api.removeMember(g.group, g.user);
    await send({ group: g.group, data: "for members" });
    await api.addMember(g.group, g.user);
    await send({ group: g.group, data: 1 });
    await g.until("the message", () => seen.length);
    assert.deepEqual(seen, [1]);
  },

  async "a subscription token opens a room with a member list"(g) {
    const group = "room:" + g.group, push = g.own(rooms.connect(g.url, { ...g.options, token: () => backend.signToken(g.secret, { user: g.user, ttl: 600 }) }));
    let members: Rooms.Member[] = [];
    const token = (): Promise<string> => backend.signSubscriptionToken(g.secret, { user: g.user, group, info: "Ann" });
    await push.subscribe(group, { token, onMembers: list => { members = list; } }).ready;
    await g.until("the list", () => members.length);
    assert.deepEqual(members, [{ user: g.user, info: "Ann" }]);
  },
});
