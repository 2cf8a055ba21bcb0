// The back-end helpers against the built node.
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { WebSocket } from "ws";
import { serverApi, signToken, verifyWebhook, type WebhookEvent } from "../src/backend.js";
import { connect, type Connection } from "../src/index.js";
import { needsNode, Pushd, until } from "./pushd.js";

const tokenSecret = "a secret of the tests, long enough\n", hookKey = "0123456789abcdef".repeat(2);
const hookSecret = `whsec_${btoa(hookKey)}\n`, otherSecret = `whsec_${"A".repeat(32)}\n`;

test("a node accepts the tokens, and its webhooks verify", needsNode, async t => {
  const dir = mkdtempSync(join(tmpdir(), "backend-")), events: WebhookEvent[] = [];
  writeFileSync(join(dir, "hook"), hookSecret);
  const site = createServer((request, response) => {
    void buffer(request).then(async body => {
      events.push(...(await verifyWebhook(otherSecret + hookSecret, request.headers, body)).events);
      response.end();
    });
  });
  await new Promise<void>(resolve => site.listen(0, "127.0.0.1", resolve));
  const node = await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--events-url", `http://127.0.0.1:${(site.address() as AddressInfo).port}`, "--events-secret-file", join(dir, "hook"));
  t.after(() => { site.close(); site.closeAllConnections(); rmSync(dir, { recursive: true }); });
  const as = (binds?: string[]): Connection => {
    const push = connect(`http://${node.clients}/connect`, { WebSocket, token: () => signToken(tokenSecret, { user: "änn", ttl: 600, binds }) });
    t.after(push.close);
    return push;
  };
  await assert.rejects(as().bind("room:1"), { code: "forbidden" });
  const push = as(["room:*"]);
  await push.bind("room:1");
  await push.up("é");
  await until("the event", () => events.some(e => e.type === "up" && e.user === "änn" && e.data === "é"));
});

test("a secret with a byte order mark signs like its text, and UTF-16 is refused", async () => {
  const [head, body, signature] = (await signToken(`\uFEFF${tokenSecret}\r\n`, { user: "ann", ttl: 60 })).split(".");
  assert.equal(signature, createHmac("sha256", tokenSecret.trim()).update(`${head}.${body}`).digest("base64url"));
  await assert.rejects(signToken(Buffer.from(`\uFEFF${tokenSecret}`, "utf16le").toString(), { user: "ann", ttl: 60 }), { code: "bad_secret" });
});

test("bad secrets, claims and webhooks are refused", async () => {
  await assert.rejects(signToken("short", { user: "ann", ttl: 1 }), { code: "bad_secret" });
  await assert.rejects(signToken(tokenSecret, { user: "ann", ttl: NaN }), { code: "bad_claims" });
  const body = '{"data":{"events":[]}}';
  const signed = (age: number): Headers => {
    const at = String(Math.floor(Date.now() / 1000) - age);
    return new Headers({ "webhook-id": "id", "webhook-timestamp": at, "webhook-signature": "v1,! v1," + createHmac("sha256", hookKey).update(`id.${at}.${body}`).digest("base64") });
  };
  assert.deepEqual(await verifyWebhook(hookSecret, signed(0), body), { id: "id", events: [] });
  for (const [secret, headers, text, code] of [
    [hookSecret, signed(0), body + " ", "bad_signature"], [hookSecret, {}, body, "bad_signature"], [otherSecret, signed(0), body, "bad_signature"],
    [hookSecret, signed(3600), body, "bad_timestamp"], [hookSecret, signed(-3600), body, "bad_timestamp"], ["", signed(0), body, "bad_secret"], ["whsec_", signed(0), body, "bad_secret"],
  ] as const) await assert.rejects(verifyWebhook(secret, headers, text), { code });
});

test("the server API", needsNode, async t => {
  const node = await Pushd.start(t, "--inbox", "1", "--advertise", "ws://127.0.0.1:1");
  const api = serverApi(`http://${node.private}`), group = "a/b c", seen: unknown[] = [];
  for (const to of [{ user: "bob" }, { group }]) await node.api("POST", "send", { ...to, class: "stored", id: "first", data: 1 });
  assert.equal((await api.userMessages("bob")).messages[0]!.data, 1);
  assert.equal((await api.backlog(5)).top[0]!.user, "bob");
  assert.ok((await api.messageHistory("first")).nodes[0]!.events.some(step => step.group === group));
  assert.equal((await api.userHistory("bob")).nodes[0]!.events[0]!.id, "first");
  assert.equal((await api.groupMessages(group, (await api.groupMessages(group)).messages[0]!.seq)).count, 0);
  assert.deepEqual([await api.follow("bob", group), await api.follows("bob"), await api.unfollow("bob", group)], [[group], [group], []]);

  const push = connect(`http://${node.clients}/connect?user=ann`, { WebSocket, onMessage: m => seen.push(m.data) });
  t.after(push.close);
  await until("ann is online", async () => (await api.user("ann")).online);
  await api.addMember(group, "ann");
  await until("she is a member", async () => (await api.members(group)).members[0]?.user === "ann");
  await api.broadcast({ group, data: 2 });
  await until("the broadcast", () => seen.includes(2));
  await api.removeMember(group, "ann");
  await until("she has left", async () => !(await api.members(group)).count);
  await api.kick("ann");
  await until("she is kicked", () => push.state === "closed");
  await assert.rejects(api.ban("ann", ""), { code: "bad_field" });
  await api.ban("ann", "1h");
  assert.ok((await api.user("ann")).barred_seconds);
  assert.equal((await api.dispatch("bob")).length, 1);

  await api.startJob({ id: "sale", users: Array.from({ length: 1000 }, (_, n) => String(n)), data: 1, rate: 1 });
  await api.changeJob("sale", { state: "cancelled" });
  assert.deepEqual([(await api.job("sale")).state, (await api.jobs()).length], ["cancelled", 1]);
  await assert.rejects(api.broadcast({ group: undefined, data: 1 }), /group/);
  await assert.rejects(api.kick(".."), { code: "bad_name" });
});

test("setFollow returns the nodes that did not respond", async () => {
  const api = serverApi("http://node", { fetch: (_, init) => Promise.resolve(Response.json({ groups: [init?.method], unanswered_nodes: ["gw-2"] })) });
  assert.deepEqual(await api.setFollow("ann", "news", true), { groups: ["PUT"], unanswered_nodes: ["gw-2"] });
  assert.deepEqual((await api.setFollow("ann", "news", false)).groups, ["DELETE"]);
  assert.deepEqual((await api.followAll("ann", ["news"])).groups, ["POST"]);
});

test("serverApi moves on to the next address, and repeats only what is safe to repeat", async () => {
  const refused = new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }), reset = new TypeError("fetch failed", { cause: { code: "ECONNRESET" } });
  const f = async (call: "user" | "kick" | "online", fault: Error | number, hosts: string, succeeds: boolean): Promise<void> => {
    let asked = "";
    const api = serverApi(["http://a/", "http://b"], {
      fetch(url) {
        asked += new URL(url as string).host;
        if (asked.endsWith("b")) return Promise.resolve(Response.json({}));
        return typeof fault === "number" ? Promise.resolve(new Response("", { status: fault })) : Promise.reject(fault);
      },
    });
    assert.equal(await (call === "online" ? api.online(["ann"]) : api[call]("ann")).then(() => true, () => false), succeeds);
    await api.jobs().catch(() => undefined);
    assert.equal(asked, hosts);
  };
  await f("user", reset, "abb", true);
  await f("user", 503, "abb", true);
  await f("online", reset, "abb", true);
  await f("online", 503, "abb", true);
  await f("kick", refused, "abb", true);
  await f("kick", reset, "ab", false);
  await f("kick", 502, "ab", false);
  await f("user", 403, "aa", false);
  await assert.rejects(serverApi(["http://a", "http://b"], { fetch: () => Promise.reject(refused) }).jobs(), refused);
  await assert.rejects(serverApi([]).jobs(), { code: "unreachable" });
});

test("the server API bypasses caches, and a follow names the nodes that did not respond", async () => {
  const modes: unknown[] = [];
  const api = serverApi("http://node", {
    fetch(_, init) {
      modes.push(init?.cache);
      return Promise.resolve(Response.json({ groups: ["a"], unanswered_nodes: ["n2"] }));
    },
  });
  const groups = await api.follow("ann", "a");
  await api.members("a");
  assert.deepEqual([[...groups], groups.unanswered_nodes, modes], [["a"], ["n2"], ["no-store", "no-store"]]);
});
