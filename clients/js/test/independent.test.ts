// Views that come and go, against the built node.
import assert from "node:assert/strict";
import { generateKeyPairSync, verify } from "node:crypto";
import { test } from "node:test";
import { WebSocket } from "ws";
import { signToken } from "../src/backend.js";
import { connect as connectCore, type Message, type SocketClass } from "../src/index.js";
import { connect } from "../src/rooms.js";
import { needsNode, Pushd, sign, until } from "./pushd.js";

test("a private key signs with ES256, and a public key is refused", async () => {
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" }), claims = { user: "ann", ttl: 60 };
  const [head, body, signature] = (await signToken(privateKey.export({ type: "pkcs8", format: "pem" }) as string, claims)).split(".");
  assert.ok(verify("sha256", Buffer.from(`${head}.${body}`), { key: publicKey, dsaEncoding: "ieee-p1363" }, Buffer.from(signature!, "base64url")));
  await assert.rejects(signToken(publicKey.export({ type: "spki", format: "pem" }) as string, claims), { code: "bad_secret" });
});

test("independent subscriptions", { ...needsNode, concurrency: true }, async t => {
  const origin = "https://shop.example";
  const node = await Pushd.start(t, "--inbox", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--auth-jwt-cookie", "push", "--cors-allow-origins", origin,
    "--knob", "groups.history=room:*", "--knob", "groups.public=news:*");
  const url = `http://${node.clients}/connect`;
  const store = (to: object, data: unknown): Promise<unknown> => node.api("POST", "send", { ...to, class: "stored", data });
  const none = false as unknown as SocketClass; // undefined would select the global class

  await Promise.all(Object.entries({ socket: WebSocket, stream: none }).flatMap(([name, Socket]) => [
    t.test(`${name}: a cookie logs in, and messages are acknowledged`, async t => {
      const user = "cookie-" + name, headers = { origin, cookie: "push=" + sign(user, 600) };
      class WithCookie extends WebSocket {
        constructor(address: string, protocols: string[]) { super(address, protocols, { headers }); }
      }
      await store({ user }, 1);
      t.after(connect(url, {
        WebSocket: Socket === none ? none : WithCookie, credentials: "include", onMessage: () => undefined,
        fetch: (address, init) => fetch(address, init?.credentials === "include" ? { ...init, headers } : init),
      }).close);
      await until("the acknowledgement", async () => (await node.api("GET", `users/${user}/messages`))["count"] === 0);
    }),
    t.test(`${name}: another user's cookie ends a connection that has had no message`, async t => {
      const headers = { origin, cookie: "push=" + sign("first-" + name, 600) };
      class WithCookie extends WebSocket {
        constructor(address: string, protocols: string[]) { super(address, protocols, { headers }); }
      }
      let reason: string | undefined;
      const push = connect(url, {
        WebSocket: Socket === none ? none : WithCookie, onState: (_, why) => { reason = why?.reason; },
        fetch: (address, init) => fetch(address, { ...init, headers }),
      });
      t.after(push.close);
      await until("the connection", () => push.state === "open");
      headers.cookie = "push=" + sign("second-" + name, 600);
      await assert.rejects(push.subscribe("news:0", { pos: "0123456789abcdef" }).ready, { code: "closed" }); // it reconnects
      assert.equal(reason, "user changed");
    }),
    t.test(`${name}: pages without a handler park nothing`, async t => {
      const user = "unread-" + name, options = { WebSocket: Socket, token: () => sign(user, 600) };
      await store({ user }, 1);
      for (let page = 0; page < 12; page++) {
        let arrived = false;
        const watched = { ...options, onFrame: (frame: { data?: unknown }) => { arrived ||= frame.data === 1; } };
        const push = connectCore(url, watched);
        t.after(push.close);
        await until("the message", () => arrived);
        push.close();
      }
    }),
    t.test(`${name}: a guest gets the last value after a gap`, async t => {
      const group = "news:" + name, push = connect(url + "?guest=1", { WebSocket: Socket }), seen: unknown[] = [];
      t.after(push.close);
      await node.api("POST", "send", { group, retain: true, data: 1 });
      push.subscribe(group, { pos: "0123456789abcdef", onMessage: m => seen.push(m.data), onGap: () => seen.push("gap") });
      await until("the value", () => seen.includes(1));
      assert.equal(seen[0], "gap");
    }),
    t.test(`${name}: a guest resumes stored messages, which keep their time`, async t => {
      const group = "news:stored-" + name, live: Message[] = [], replayed: Message[] = [];
      const first = connectCore(url + "?guest=1", { WebSocket: Socket });
      t.after(first.close);
      const view = first.subscribe(group, { onMessage: m => live.push(m) });
      await view.ready;
      await store({ group }, 1);
      await until("a position", () => live.length && view.pos);
      const saved = { push: first.pos, view: view.pos };
      await store({ group }, 2);
      const second = connectCore(url + "?guest=1", { WebSocket: Socket, pos: saved.push });
      t.after(second.close);
      second.subscribe(group, { pos: saved.view, onMessage: m => replayed.push(m), onGap: () => replayed.push({ data: "gap" }) });
      await until("both copies", () => live.length > 1 && replayed.length);
      assert.ok(live[1]!.time! > 1e12 && live[1]!.storeSeq! > live[0]!.storeSeq!);
      assert.deepEqual(replayed.map(m => [m.data, m.time, m.storeSeq]), [[2, live[1]!.time, live[1]!.storeSeq]]);
    }),
    t.test(`${name}: a hanging token holds up only its room`, async t => {
      const user = "hang-" + name;
      const push = connect(url, { WebSocket: Socket, token: () => sign(user, 600), onError: () => undefined });
      t.after(push.close);
      let release!: (token: null) => void;
      const token = new Promise<null>(resolve => { release = resolve; });
      const room = push.subscribe("slow", { pos: "0123456789abcdef", token: () => token });
      await until("the connection", () => push.state === "open");
      release(null);
      await room.ready;
    }),
  ]));

  await t.test("history comes before live messages, and a removed member is told", async t => {
    const push = connect(url, { WebSocket, token: () => sign("ann", 600) }), seen: unknown[] = [], group = "room:1";
    t.after(push.close);
    await store({ group }, 0);
    const room = push.subscribe(group, { history: true, onMessage: m => seen.push(m.data), onGap: gap => seen.push(gap.reason) });
    for (let n = 1; n < 9; n++) await store({ group }, n);
    await room.ready;
    await store({ group }, 9);
    await until("the last message", () => seen.includes(9));
    assert.ok((await room.history()).messages.every(m => m.time! > 1e12 && m.time! < 1e13), "times in milliseconds");
    await node.api("DELETE", `groups/${group}/members/ann`);
    await until("the removal", () => seen.includes("removed"));
    assert.deepEqual(seen, [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, "removed"]);
  });

  for (const [group, missed] of [["room:resumed", 2], ["no-history", "groups"]] as const) {
    await t.test(`${group}: a resumed room gets its stored messages if the history allows it`, async t => {
      const push = connect(url, { WebSocket, token: () => sign(group, 600) }), seen: unknown[] = [];
      t.after(push.close);
      const visit = async (name: string, data: unknown, pos?: string): Promise<string> => {
        const room = push.subscribe(name, { pos, onMessage: m => seen.push(m.data), onGap: gap => seen.push(gap.reason) });
        await room.ready;
        if (data === "other") await store({ group }, 2); // the node has the unbind now
        if (pos) await until("the missed message or its gap", () => seen.includes(missed));
        await store({ group: name }, data);
        await until("the live message", () => seen.includes(data) && room.pos);
        room.close();
        return room.pos;
      };
      const pos = await visit(group, 1);
      await visit(group + "-other", "other");
      await visit(group, 3, pos);
      assert.deepEqual(seen, [1, "other", missed, 3]);
    });
  }

  await t.test("an assigned group can be joined again", async t => {
    await node.api("PUT", "users/ben/groups/followed");
    const push = connect(url, { WebSocket, token: () => sign("ben", 600, { groups: ["team"], binds: [] }) });
    t.after(push.close);
    await until("the follow", async () => (await node.api("GET", "groups/followed/members"))["count"]);
    for (const group of ["team", "team", "followed", "followed"]) {
      const view = push.subscribe(group, {});
      await view.ready;
      view.close();
    }
    await node.api("POST", "send", { group: "followed", retain: true, data: 1 });
    let retained: boolean | undefined;
    push.subscribe("followed", { onMessage: m => { retained ??= m.retained; } });
    await until("the last value", () => retained);
  });
});
