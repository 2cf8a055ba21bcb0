// Clients that return to a room, with and without a WebSocket, against the built node.
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { WebSocket } from "ws";
import { signSubscriptionToken } from "../src/backend.js";
import type { Options, PushError, SocketClass, SubscriptionOptions } from "../src/index.js";
import { connect, type RoomConnection } from "../src/rooms.js";
import { needsNode, Pushd, secret, sign, until } from "./pushd.js";

const flags = ["--inbox", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--knob", "groups.history=room:*"];
const into = (seen: unknown[]): SubscriptionOptions => ({ onMessage: m => seen.push(m.data), onGap: gap => seen.push(gap.reason) });

test("an early position replays only a group with history, and only for a member", needsNode, async t => {
  const node = await Pushd.start(t, ...flags, "--knob", "groups.public=news", "--knob", "replay.ttl=0s");
  const store = (group: string, data: string): Promise<Record<string, unknown>> => node.api("POST", "send", { group, class: "stored", data });
  const before = Number((await store("other", "old"))["seq"]);
  for (const group of ["news", "chat", "came", "team", "room:1"]) await store(group, "old");
  const aged = Date.now() + 1000;
  const hello = await (await fetch(`http://${node.clients}/connect?guest=1&poll=1`)).text();
  const { epoch } = JSON.parse(hello.split("\n")[0]!) as { epoch: string };
  await until("the messages are older than the connections", () => Date.now() > aged);
  const f = async (login: string, group: string, parts: string, want: string[]): Promise<void> => {
    const socket = new WebSocket(`ws://${node.clients}/connect?${login}&resume=1&subscribe=${group}&last=${epoch}-0-${before}-${parts}`), seen: unknown[] = [];
    t.after(() => { socket.close(); });
    socket.on("message", (bytes: Buffer) => {
      const frame = JSON.parse(bytes.toString()) as { type?: string; after?: string; data?: string };
      if (!frame.type || frame.type === "gap" && !frame.after?.startsWith(epoch + "-")) seen.push(frame.data ?? "gap"); // the replay buffer has a gap of its own
    });
    await until("the replay", () => seen.length);
    await store(group, "new");
    await until("the live message", () => seen.includes("new"));
    assert.deepEqual(seen, want, group);
  };
  await f("token=" + sign("ann", 600), "chat", `${before}`, ["gap", "new"]);
  await f("token=" + sign("ben", 600), "came", `0-${before}`, ["gap", "new"]);
  await f("guest=1", "news", `${before}`, ["gap", "new"]);
  await f("token=" + sign("cy", 600), "room:1", `${before}`, ["old", "new"]);
  await f("token=" + sign("di", 600, { groups: ["team"] }), "team", `${before}`, ["gap", "new"]);
});

test("returning clients", { ...needsNode, concurrency: true }, async t => {
  const node = await Pushd.start(t, ...flags, "--presence-groups", "room:*", "--knob", "inbox.tries_max=1", "--knob", "replay.ttl=10m");
  const send = (message: object): Promise<unknown> => node.api("POST", "send", message);
  await send({ user: "nobody", class: "stored", data: 0 }); // the store is open

  await Promise.all(["socket", "stream"].flatMap(transport => {
    const open = (t: TestContext, user: string, options: Partial<Options> = {}): RoomConnection => {
      const Socket = transport === "socket" ? WebSocket : false as unknown as SocketClass;
      const push = connect(`http://${node.clients}/connect`, { WebSocket: Socket, token: () => sign(user, 600), onError: () => undefined, ...options });
      t.after(push.close);
      return push;
    };
    return [
      t.test(`${transport}: the gap for parked messages repeats until it is handled`, async t => {
        const user = "parked-" + transport, parked = async (): Promise<unknown> => (await node.api("GET", `users/${user}/messages`))["parked"];
        await send({ user, class: "stored", data: 1 });
        for (const want of [1, "parked", "parked"]) {
          let got: unknown;
          const hang = (value: unknown): Promise<void> => new Promise(() => { got = value; });
          const push = open(t, user, { onMessage: m => hang(m.data), onGap: gap => hang(gap.reason) });
          await until("a frame", () => got);
          assert.equal(got, want);
          push.close();
        }
        open(t, user, into([]));
        await until("the acknowledgement", async () => !await parked());
      }),
      t.test(`${transport}: a presence room resumes without a gap`, async t => {
        const group = "room:presence-" + transport, seen: unknown[] = [], gaps: unknown[] = [];
        const push = open(t, group, { onGap: gap => gaps.push(gap) });
        await until("the connection", () => push.state === "open");
        const first = push.subscribe(group, into(seen));
        await first.ready;
        await send({ group, data: 1 });
        await until("the message", () => seen.includes(1));
        first.close();
        await send({ group, data: 2 });
        await push.subscribe(group, { ...into(seen), pos: first.pos }).ready;
        await send({ group, data: 3 });
        await until("the last message", () => seen.includes(3));
        assert.deepEqual([seen, gaps], [[1, 2, 3], []]);
      }),
      t.test(`${transport}: a room that opens some time after a reload has no gap`, async t => {
        const group = "room:later-" + transport, seen: unknown[] = [];
        const store = (data: number): Promise<unknown> => send({ group, class: "stored", data });
        const before = open(t, group), first = before.subscribe(group, into(seen));
        await first.ready;
        await store(1);
        await until("the message", () => seen.includes(1) && first.pos.includes("~"));
        before.close();
        await store(2);
        const push = open(t, group, { pos: before.pos, onGap: gap => seen.push(gap) });
        await until("the connection", () => push.state === "open");
        await push.subscribe(group, { ...into(seen), pos: first.pos }).ready;
        await store(3);
        await until("the last message", () => seen.includes(3));
        assert.deepEqual(seen, [1, 2, 3]);
      }),
      t.test(`${transport}: errors name a missing token`, async t => {
        const errors: PushError[] = [];
        const push = open(t, "", { token: () => sign("refused-" + transport, 600, { binds: ["other"] }), onError: error => errors.push(error) });
        const room = push.subscribe("room:closed", { pos: "0123456789abcdef", token: () => null });
        await assert.rejects(room.ready, { reason: "forbidden", message: transport === "socket" ? /no subscription token/ : /see onError/ });
        await until("the error", () => errors.length);
        assert.equal(errors[0]?.reason, "forbidden");
        assert.match(errors[0].message, /no subscription token/);
        assert.match(await (await fetch(`http://${node.clients}/connect?poll=1`)).text(), /auth\.jwt\.cookie/);
      }),
      t.test(`${transport}: a truncated history says so, and its unfinished first line comes again`, async t => {
        const group = "room:long-" + transport, seen: unknown[] = [], lines = [...Array(101).keys()];
        for (const data of lines) await send({ group, class: "stored", data });
        const first = open(t, group).subscribe(group, { history: true, onMessage: m => new Promise(() => seen.push(m.data)) });
        await until("the first line", () => seen.length);
        assert.equal((await first.history()).missed, true);
        open(t, group).subscribe(group, { pos: first.pos, onMessage: m => seen.push(m.data) });
        await until("the last line", () => seen.includes(100));
        assert.deepEqual(seen, [1, ...lines.slice(1)]);
      }),
      t.test(`${transport}: a private room has its history`, async t => {
        const group = "room:history-" + transport, seen: unknown[] = [], lines = [...Array(70).keys()];
        for (const data of lines) await send({ group, class: "stored", data });
        const push = open(t, group, { token: () => sign(group, 600, { binds: ["closed"] }) });
        await push.subscribe(group, { ...into(seen), history: true, token: () => signSubscriptionToken(secret, { user: group, group }) }).ready;
        assert.deepEqual(seen, lines);
        await assert.rejects(push.subscribe("closed", {}).history(), { code: "forbidden" });
      }),
      t.test(`${transport}: a member that was removed while offline is told so`, async t => {
        const group = "removed-" + transport, seen: unknown[] = [];
        const push = open(t, group);
        await push.subscribe(group, into(seen)).ready;
        const remove = (): Promise<null> => node.api("DELETE", `groups/${group}/members/${group}`).then(() => null);
        push.subscribe("other", { pos: "0123456789abcdef", token: remove }); // the reconnect waits for the token
        await until("the removal", () => seen.includes("removed"));
      }),
      t.test(`${transport}: a member that is added again gets a gap, and the history in order`, async t => {
        const group = "room:again-" + transport, member = `groups/${group}/members/${group}`, seen: unknown[] = [];
        await send({ group, class: "stored", data: 1 });
        await open(t, group).subscribe(group, { ...into(seen), history: true }).ready;
        await node.api("DELETE", member);
        await until("the removal", () => seen.includes("removed"));
        await send({ group, class: "stored", data: 2 });
        await node.api("PUT", member);
        await send({ group, class: "stored", data: 3 });
        await until("the last line", () => seen.includes(3));
        assert.deepEqual(seen, [1, "removed", "groups", 2, 3]);
      }),
      t.test(`${transport}: a follower's first view gets the last value`, async t => {
        const group = "followed-" + transport, all: unknown[] = [], seen: unknown[] = [];
        await node.api("PUT", `users/${group}/groups/${group}`);
        await send({ group, retain: true, data: "topic" });
        const push = open(t, group, into(all));
        await until("the login's value", () => all.includes("topic"));
        push.subscribe(group, into(seen));
        await until("the view's value", () => seen.includes("topic"));
      }),
    ];
  }));
});
