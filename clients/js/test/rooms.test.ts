// pushfleet/rooms against the built node.
import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";
import { signSubscriptionToken, signToken } from "../src/backend.js";
import type { Options } from "../src/index.js";
import { connect, type RoomOptions } from "../src/rooms.js";
import { needsNode, Pushd, secret, until, Wire } from "./pushd.js";

test("rooms", needsNode, async t => {
  const node = await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--presence-groups", "room:*", "--knob", "queue.bytes_max=4KiB");
  const enter = (user: string, group: string, at: string, options: Partial<Options> = { WebSocket }, more: RoomOptions = {}) => {
    const push = connect(`http://${at}/connect`, { ...options, token: () => signToken(secret, { user, ttl: 600, info: user.toUpperCase() }) });
    t.after(push.close);
    const seen = { lines: [] as string[], members: "" };
    const room = push.subscribe(group, {
      token: () => signSubscriptionToken(secret, { user, group, publish: true }),
      onMessage: m => seen.lines.push([m.event, m.from, m.retained, m.data].join()),
      onGap: gap => gap.groups && seen.lines.push("gap"),
      onMembers(members) { seen.members = members.map(member => member.info).join(); },
      ...more,
    });
    return { push, room, seen };
  };

  await t.test("a private room resumes exactly, with its members", async t => {
    const wire = await Wire.start(t, node.clients), group = "room:a@b";
    await node.api("POST", "send", { group, event: "topic", retain: true, data: 0 });
    const ann = enter("ann", group, wire.address), bob = enter("bob", group, node.clients);
    await until("both are listed", () => ann.seen.members === "ANN,BOB" && bob.seen.members === "ANN,BOB");
    await bob.room.publish("said", 1);
    await ann.room.publish("said", 2, { echo: true });
    await until("ann has her echo", () => ann.seen.lines.length === 3);
    wire.mute();
    await node.api("POST", "send", { group, except: ann.push.id, data: 3 });
    await node.api("POST", "send", { group, data: 4 });
    await enter("cy", group, node.clients).room.ready;
    wire.cut();
    await until("ann is back", () => ann.seen.members === "ANN,BOB,CY" && ann.seen.lines.length >= 4 && bob.seen.lines.length >= 4);
    assert.deepEqual(ann.seen.lines, ["topic,,true,0", "said,bob,,1", "said,ann,,2", ",,,4"]);
    assert.deepEqual(bob.seen.lines, ["topic,,true,0", "said,ann,,2", ",,,3", ",,,4"]);
    let shared = 0;
    ann.push.subscribe(group, { onMembers(members) { shared = members.length; } });
    await until("a further subscription has the list", () => shared === 3);
  });

  await t.test("a list comes in parts, also without a WebSocket", async () => {
    const users = ["a", "b", "c", "d", "e"].map(letter => letter.repeat(200));
    await Promise.all(users.map(user => enter(user, "room:long", node.clients).room.ready));
    const refuse = class extends WebSocket { constructor() { super("ws://" + node.private); } };
    const { seen, room } = enter("z", "room:long", node.clients, { WebSocket: refuse });
    await until("the list is whole", () => seen.members === [...users, "z"].join().toUpperCase());
    await assert.rejects(room.publish("said", 1), { code: "no_websocket" });
  });

  await t.test("a failed token is retried, and a missing right is refused", async () => {
    const errors: string[] = [];
    let calls = 0;
    const { room } = enter("di", "room:c", node.clients, { WebSocket, onError: error => errors.push(error.code) }, {
      token: () => calls++ ? signSubscriptionToken(secret, { user: "di", group: "room:c" }) : Promise.reject(new Error("down")),
    });
    await room.ready;
    assert.deepEqual(errors, ["token"]);
    await assert.rejects(room.publish("said", 1), { code: "forbidden" });
    await assert.rejects(enter("ed", "room:c", node.clients, { WebSocket }, { token: () => null }).room.ready, { code: "forbidden" });
  });
});
