// A page with 200 private rooms, against the built node.
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { WebSocket } from "ws";
import { signSubscriptionToken, signToken } from "../src/backend.js";
import type { Options } from "../src/index.js";
import { connect } from "../src/rooms.js";
import { needsNode, Pushd, secret, sign, until, Wire } from "./pushd.js";

const groups = Array.from({ length: 200 }, (_, n) => `room:3f2b8c1e-7a54-4d09-9c1f-5e6d7a8b9${n}`);

Reflect.deleteProperty(globalThis, "WebSocket");
const ways: Record<string, Partial<Options>> = { WebSocket: { WebSocket }, stream: {} };

test("many rooms", needsNode, async t => {
  const node = await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--knob", "groups.open=off", "--knob", "websocket.deflate=on", "--knob", "handshake.timeout=2m",
    "--inbox", "1", "--knob", "groups.history=room:*");

  for (const [way, options] of Object.entries(ways)) {
    await t.test(`outlast a cut and a wrong key, by ${way}`, async t => {
      const wire = await Wire.start(t, node.clients), user = way, errors = new Set<string>();
      const keys = { connection: secret, rooms: secret }, wrong = "a key that the node does not have yet";
      const push = connect(`http://${wire.address}/connect`, { ...options, token: () => signToken(keys.connection, { user, ttl: 600 }), onError: error => errors.add(error.code) });
      t.after(push.close);
      const seen = groups.map(() => [] as unknown[]);
      const rooms = groups.map((group, n) => push.subscribe(group, {
        token: () => signSubscriptionToken(keys.rooms, { user, group, ttl: 600 }),
        onMessage: m => seen[n]!.push(m.data),
        onGap: gap => gap.groups && seen[n]!.push(gap.reason),
      }));
      const send = (data: number): Promise<unknown> => node.api("POST", "send", { groups, data });
      const arrived = (data: unknown): Promise<void> => until(`all rooms have ${String(data)}`, () => seen.every(list => list.includes(data)));
      await Promise.all(rooms.map(room => room.ready));
      await send(1);
      await arrived(1);

      wire.mute();
      await send(2);
      wire.cut();
      await arrived(2);
      assert.deepEqual([seen, errors], [groups.map(() => [1, 2]), new Set()]);

      keys.connection = keys.rooms = wrong;
      await node.api("DELETE", `users/${user}/tokens`);
      await until("the login is refused", () => errors.has("refused"));
      keys.connection = secret;
      await until("the rooms are refused", () => errors.has("group"));
      keys.rooms = secret;
      await arrived("groups");
      await until("the connection is open", () => push.state === "open");
      await send(3);
      await arrived(3);
    });

    await t.test(`load their histories, by ${way}`, async t => {
      const user = `reader by ${way}`, names = groups.map(group => `${group}:${way}`), closeCodes: unknown[] = [];
      await until("the store has the lines", async () => !(await node.api("POST", "send", { groups: names, class: "stored", id: way, data: 1 }))["code"]);
      const push = connect(`http://${node.clients}/connect`, { ...options, token: () => sign(user, 600), onState: (_, why) => closeCodes.push(why?.code) });
      t.after(push.close);
      let lines = 0;
      await Promise.all(names.map(group => push.subscribe(group, {
        token: () => signSubscriptionToken(secret, { user, group, ttl: 600 }),
        history: true,
        onMessage() { lines++; },
      }).ready));
      await until("every room has its line", () => lines === names.length);
      assert.ok(!closeCodes.includes(4101), "the client has exceeded its read rate");
    });

    await t.test(`a second widget gets the last value, by ${way}`, async t => {
      const group = `scores:${way}`, first: unknown[] = [], second: unknown[] = [];
      const push = connect(`http://${node.clients}/connect`, { ...options, token: () => sign("bob", 600, { binds: [group] }) });
      t.after(push.close);
      await push.subscribe(group, { onMessage: m => first.push(m.data) }).ready;
      await node.api("POST", "send", { group, retain: true, data: 1 });
      await until("the first widget has the value", () => first.length);
      push.subscribe(group, { onMessage: m => second.push(m.data) });
      await until("the second widget has the value", () => second.length);
      await node.api("POST", "send", { group, data: 2 });
      await until("both have the next message", () => second.includes(2));
      assert.deepEqual([first, second], [[1, 2], [1, 2]]);
    });
  }

  await t.test("a WebSocket can send its body after an upgrade of the node", async t => {
    const socket = new WebSocket(`ws://${node.clients}/connect?body=1&token=${sign("cy", 600, { binds: ["a"] })}`);
    t.after(() => { socket.terminate(); });
    await once(socket, "open");
    socket.send("subscr", { fin: false });
    await node.upgrade();
    socket.send("ibe=a");
    assert.match(String((await once(socket, "message"))[0]), /"subscribed":\[1\]/);
  });
});
