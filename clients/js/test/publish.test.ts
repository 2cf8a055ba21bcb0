import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createConnection, createServer as createTcpServer, type AddressInfo } from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import { connect } from "../src/index.js";
import { publisher } from "../src/publish.js";
import { needsNode, Pushd, until, Wire } from "./pushd.js";
import { seeded } from "./world.js";

const codeOf = (error: unknown): string => (error as { code: string }).code;

test("what became of each message", needsNode, async t => {
  const node = await Pushd.start(t);
  const push = publisher(`http://${node.private}`);
  const c = connect(`http://${node.clients}/connect?user=ann`, { onMessage: m => { seen.push(m.data); } });
  const seen: unknown[] = [];
  t.after(c.close);
  await until("open", () => c.state === "open");
  const refused = assert.rejects(push.send({ data: 0 }), { code: "no_target" });
  const sent = await Promise.all([
    push.send({ user: "ann", data: "line\nend" }),
    push.send({ user: "bob", data: 2 }),
    push.send({ users: ["ann", "bob"], data: 3, id: "own" }),
    push.send({ user: "ann", data: 3, id: "own" }),
  ]);
  await refused;
  assert.deepEqual(sent, [{ delivered: 1 }, { delivered: 0, absent: 1 }, { delivered: 1, absent: 1 }, { delivered: 0, dropped: { duplicate: 1 } }]);
  await until("both", () => seen.length === 2);
  assert.deepEqual(seen, ["line\nend", 3]);
});

test("each message arrives once behind a wire that cuts at random places", needsNode, async t => {
  const node = await Pushd.start(t, "--knob", "replay.messages_max=4096");
  const random = seeded(3), { random: dice } = Math;
  Math.random = () => random() / 100;
  t.after(() => { Math.random = dice; });
  const wire = await Wire.start(t, node.private, () => 200 + Math.floor(random() * 4000));
  const push = publisher(`http://${wire.address}`);
  const seen: unknown[] = [];
  const c = connect(`http://${node.clients}/connect?user=ann`, { onMessage: m => { seen.push(m.data); } });
  t.after(c.close);
  await until("open", () => c.state === "open");
  let delivered = 0;
  for (let n = 0; n < 2000; n++) {
    await push.flush(100);
    void push.send({ user: "ann", data: n }).then(result => { delivered += result.delivered; });
  }
  await push.flush();
  await until("all", () => seen.length >= 2000);
  assert.deepEqual(seen, Array.from({ length: 2000 }, (_, n) => n));
  assert.equal(delivered, 2000);
  assert.ok(wire.cuts > 10, `${wire.cuts} cuts`);
});

test("a node that is busy is asked again, then the next; one that refuses is not", async t => {
  const answers = [[503, "draining"], [429, "busy"], [403, "role"]] as const;
  const asked: string[] = [];
  const nodes = await Promise.all(["a", "b"].map(async name => {
    const server = createServer((request, response) => {
      const [status, code] = answers[asked.length]!;
      asked.push(`${name} ${request.headers.authorization}`);
      response.writeHead(status).end(JSON.stringify({ code, error: "no" }));
    });
    await new Promise<void>(resolve => server.listen(0, "127.0.0.1", resolve));
    t.after(() => { server.close(); });
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }));
  let tokens = 0;
  const push = publisher(nodes, { token: () => `t${++tokens}` });
  await assert.rejects(push.send({ user: "ann", data: 1 }), { code: "role" });
  assert.deepEqual(asked, ["a Bearer t1", "b Bearer t2", "a Bearer t3"]);
});

test("too many messages are refused, old ones given up", async t => {
  const { now } = Date;
  t.after(() => { Date.now = now; });
  const push = publisher("http://nowhere", { fetch: () => { Date.now = () => now() + 46_000; return Promise.reject(new TypeError("no network")); } });
  const all = Array.from({ length: 10_001 }, () => push.send({ user: "ann", data: 1 }).catch((e: unknown) => (e as { code: string }).code));
  const half = push.flush(5000);
  assert.equal(await all[10_000], "busy");
  assert.equal(await all[0], "unreachable");
  await half;
  await push.flush();
});

test("an address without the publish API is skipped, unless all are wrong", async () => {
  const fetch = (url: unknown) => Promise.resolve(String(url).startsWith("http://good")
    ? new Response('{"line":1,"delivered":1}\n')
    : new Response('{"code":"not_found","error":"no such route"}', { status: 404 }));
  const mixed = publisher(["127.0.0.1:7401", "ws://good", "http://wrong-1", "http://wrong-2", "http://good"], { fetch });
  const wrong = publisher(["http://wrong-1", "http://wrong-2"], { fetch });
  for (let i = 0; i < 2; i++) {
    assert.deepEqual(await mixed.send({ user: "ann", data: i }), { delivered: 1 });
    await assert.rejects(wrong.send({ user: "ann", data: i }), { code: "not_found" });
  }
});

test("a stored message that was not stored is an error with the counts", async () => {
  const send = (response: string, stored: boolean) => publisher("http://node", { fetch: () => Promise.resolve(new Response(`{"line":1,${response}}\n`)) })
    .send({ user: "ann", class: stored ? "stored" : "normal", data: 1 });
  await assert.rejects(send('"code":"no_inbox","error":"no store"', true), { code: "no_inbox", result: { delivered: 0, notStored: true } });
  assert.deepEqual(await send('"delivered":1', false), { delivered: 1 });
  assert.equal((await send('"stored":1,"seq":7', true)).notStored, undefined);
  assert.equal((await send('"dropped":{"duplicate":1}', true)).notStored, undefined);
});

test("a stored message to several users is stored although its first response was lost", async () => {
  const f = async (response: string): Promise<void> => {
    let attempts = 0;
    const fetch = (): Promise<Response> => attempts++ ? Promise.resolve(new Response(`{"line":1,${response}}\n`)) : Promise.reject(new Error("reset"));
    assert.deepEqual(await publisher("http://node", { fetch }).send({ users: ["a", "b", "c"], class: "stored", data: 1 }), { delivered: 0, stored: 3 });
  };
  await f('"dropped":{"duplicate":3}');
  await f('"stored":2,"dropped":{"duplicate":1}');
});

test("sequential sends share their connections", needsNode, async t => {
  const node = await Pushd.start(t);
  const [host, port] = node.private.split(":");
  let connections = 0;
  const counter = createTcpServer(near => {
    connections++;
    const far = createConnection(Number(port), host);
    pipeline(near, far, near, () => { /* either side has closed */ });
    t.after(() => near.destroy());
  });
  await once(counter.listen(0, "127.0.0.1"), "listening");
  t.after(() => { counter.close(); });
  const push = publisher(`http://127.0.0.1:${(counter.address() as AddressInfo).port}`);
  for (let n = 0; n < 100; n++) await push.send({ user: "ann", data: n, id: `${n} <é😀\u2028` });
  assert.ok(connections <= 3, `${connections} connections`);
  const lone = await push.send({ user: "ann", data: 0, id: "a\ud800b" }).then(() => "ok", codeOf);
  assert.notEqual(lone, "mismatch");
});

test("batches are limited by bytes", async () => {
  for (const [limit, refusalsMax] of [[1 << 20, 1], [16 << 10, 6]] as const) {
    const arrived: string[] = [];
    let refusals = 0;
    const fetch = (_: unknown, init?: RequestInit) => {
      const body = init!.body as string;
      if (Buffer.byteLength(body) > limit) return Promise.resolve(new Response("too large", { status: 413, statusText: String(++refusals) }));
      const ids = body.trimEnd().split("\n").map(line => (JSON.parse(line) as { id: string }).id);
      arrived.push(...ids);
      return Promise.resolve(new Response(ids.map((id, i) => JSON.stringify({ line: i + 1, id, delivered: 1 }) + "\n").join("")));
    };
    const push = publisher("http://node", { fetch }), ids = Array.from({ length: 500 }, (_, n) => String(n));
    const sent = ids.map(id => push.send({ user: "ann", id, data: "€".repeat(1300) }));
    await assert.rejects(push.send({ user: "ann", data: "x".repeat(limit) }), { code: "oversize" });
    await Promise.all(sent);
    assert.deepEqual(arrived, ids);
    assert.ok(refusals <= refusalsMax, `${refusals} refusals`);
  }
});

test("results must belong to their messages", async () => {
  const f = async (first: object[], want: string) => {
    const responses = [first, [{ line: 1, id: "b" }, { line: 2, id: "c" }]];
    const push = publisher("http://node", { fetch: () => Promise.resolve(new Response(responses.shift()!.map(line => JSON.stringify(line) + "\n").join(""))) });
    const outcomes = await Promise.all(["a", "b", "c"].map(id => push.send({ user: "ann", data: 1, id }).then(() => "ok", codeOf)));
    assert.equal(outcomes.join(" "), want, JSON.stringify(first));
  };
  const a = { line: 1, id: "a" }, c = { line: 3, id: "c" }, refusal = { line: 2, code: "bad_json", error: "no" };
  await f([a, { line: 2, id: "b" }, c], "ok ok ok");
  await f([a, refusal, c], "ok bad_json ok");
  await f([a, { line: 2, id: "c" }], "ok mismatch mismatch");
  await f([a, refusal, { line: 3, id: "d" }], "ok mismatch mismatch");
  await f([a, c], "ok mismatch mismatch");
  await f([a, refusal, { done: true, error: "the body ended early" }], "ok ok ok"); // two lines had become one
});

test("the publisher leaves a node only if that node is cut off, and keeps the counts", async () => {
  const f = async (nodes: string, results: Record<string, object>, wantAsked: string, want: object): Promise<void> => {
    let asked = "";
    const fetch: typeof globalThis.fetch = url => {
      const { host } = new URL(url as string);
      asked += host;
      return host in results ? Promise.resolve(new Response(JSON.stringify({ line: 1, ...results[host] }) + "\n")) : Promise.reject(new Error("refused"));
    };
    const push = publisher(Array.from(nodes, node => `http://${node}`), { fetch });
    assert.deepEqual(await push.send({ group: "news", data: 1 }), want);
    await push.send({ group: "news", data: 2 });
    assert.equal(asked, wantAsked);
  };
  const partial = { delivered: 6, dropped: { unreachable: 1 } }, cutOff = { ...partial, isolated: true };
  await f("abc", { a: partial }, "aa", partial); // a third node has failed
  await f("abc", { a: cutOff, b: { delivered: 12, dropped: { duplicate: 1 } } }, "abb", { delivered: 18 });
  await f("abc", { a: cutOff, b: { delivered: 12, dropped: { unreachable: 1 } } }, "abb", { delivered: 18, dropped: { unreachable: 1 } });
  await f("a", { a: cutOff }, "aa", partial);
  await f("abc", { a: { delivered: 0, dropped: { unreachable: 1 }, isolated: true } }, "abcaa", { delivered: 0, dropped: { unreachable: 1 } }); // the last survivor
  await f("ab", { a: { delivered: 3, dropped: { draining: 1 } }, b: { delivered: 1, dropped: { duplicate: 2 } } }, "abb", { delivered: 4 });
});
