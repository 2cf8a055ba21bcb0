// Subscriptions and group positions, against a scripted node and against built nodes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";
import { connect, type Connection, type Options, type Subscription } from "../src/index.js";
import { needsNode, Pushd, sign, until, Wire } from "./pushd.js";
import { inWorld, seeded, settle, type World } from "./world.js";

const gpos = (n: number): string => n.toString(16).padStart(16, "0");
const message = (n: number): object => ({ group: "g", gpos: gpos(n), data: n });
const commands = (w: World): string[] => w.socket.sent.map(({ type, group }) => `${String(type)} ${String(group)}`);

/** Subscribes, and notes the data of messages and the reasons of gaps. */
function record(push: Connection, pos?: string, group = "g"): Subscription & { seen: unknown[] } {
  const seen: unknown[] = [];
  return Object.assign(push.subscribe(group, { pos, onMessage: m => seen.push(m.data), onGap: g => seen.push(g.reason) }), { seen });
}

/** Drops the connection, and returns the groups that the next request resumes. */
async function reconnect(w: World): Promise<string[]> {
  w.socket.end(1012);
  await w.next();
  return w.socket.query.getAll("subscribe");
}

test("a group is resumed, or its gap is reported", inWorld(async w => {
  const s = record(w.connect().push);
  await w.next();
  w.socket.hello();
  assert.deepEqual(w.socket.sent, [{ type: "bind", group: "g", resume: true, ref: 1 }]);
  w.socket.say({ type: "ok", ref: 1 }, message(1));
  await s.ready;
  await reconnect(w);
  w.socket.hello({ subscribed: [] }); // a refused login keeps the position
  assert.deepEqual(await reconnect(w), [`g@${gpos(1)}`]);
  w.socket.hello({ subscribed: [1] });
  w.socket.say({ type: "gap", reason: "replay", after: "e-1" }, message(2), { type: "gap", reason: "overflow" }, { type: "gap", reason: "replay", group: "g", gpos: gpos(3) });
  await settle();
  assert.deepEqual([commands(w), s.seen, s.pos], [[], [1, 2, "overflow", "replay"], gpos(3)]);

  assert.deepEqual(await reconnect(w), [`g@${gpos(3)}`]);
  w.socket.hello(); // release 0.2.0
  for (const { ref } of w.socket.sent) w.socket.say({ type: "ok", ref });
  await settle();
  assert.deepEqual([commands(w), s.seen.slice(4), s.pos, await reconnect(w)], [["bind g"], ["groups"], "", []]);
}));

test("subscriptions share a group", inWorld(async w => {
  await w.connect().next();
  w.socket.hello();
  const a = record(w.push, gpos(1)), b = record(w.push, gpos(1));
  assert.equal(await w.next(), 0);
  assert.deepEqual([w.sockets.length, w.socket.query.getAll("subscribe")], [2, [`g@${gpos(1)}`]]);
  w.socket.hello({ subscribed: [1] });
  w.socket.say(message(2));
  const late = record(w.push, gpos(1));
  a.close();
  w.push.unbind("g");
  await settle();
  w.socket.say(message(3));
  assert.deepEqual([a.seen, b.seen, late.seen, w.seen, commands(w)], [[2], [2, 3], ["groups", 3], [2, 3], []]);
  assert.deepEqual([a.pos, b.pos, late.pos], [gpos(2), gpos(3), gpos(3)]);
  b.close();
  late.close();
  assert.deepEqual(commands(w), ["unbind g"]);
}));

test("a position waits for the handler, and so does the connection's", inWorld(async w => {
  let finish = (): void => undefined;
  const s = w.connect().push.subscribe("g", { pos: gpos(1), onMessage: () => new Promise<void>(resolve => { finish = resolve; }) });
  await w.next();
  w.socket.hello({ subscribed: [1], pos: "e-0" });
  w.socket.say({ ...message(2), pos: "e-1" }, message(3));
  assert.deepEqual([await reconnect(w), s.pos, w.push.pos], [[`g@${gpos(3)}`], gpos(1), "e-0"]);
  finish();
  await settle();
  assert.deepEqual([s.pos, w.push.pos], [gpos(2), "e-1"]);
}));

test("a request stays within its limits, and the other groups get a gap", async () => {
  for (const [prefix, pos, want] of [["g", gpos(1), 1024], ["é".repeat(100), gpos(1), 1024], ["g".repeat(255), gpos(1), 0], ["\n", gpos(1), 0], ["\ud800", gpos(1), 0], ["g", "junk", 0]] as const) {
    await inWorld(async w => {
      w.connect();
      const all = Array.from({ length: 1025 }, (_, n) => record(w.push, pos, prefix + String(n)));
      await w.next();
      w.socket.open();
      assert.ok(w.socket.url.length < 7500);
      assert.equal(w.socket.query.getAll("subscribe").length, want);
      w.socket.hello(want ? { subscribed: Array<number>(want).fill(1) } : {});
      for (const { ref } of w.socket.sent) w.socket.say({ type: "ok", ref });
      await settle();
      assert.deepEqual(all.map(s => s.seen), all.map((_, n) => n < want ? [] : ["groups"]));
    })();
  }
});

Reflect.deleteProperty(globalThis, "WebSocket");
const ways: Record<string, Partial<Options>> = { WebSocket: { WebSocket }, stream: {} };

for (const [way, options] of Object.entries(ways)) {
  test(`a subscription survives cuts and resumes on another node, by ${way}`, needsNode, async t => {
    const [a, b] = await Pushd.pair(t);
    const random = seeded(7), { random: dice } = Math;
    Math.random = () => random() / 100;
    t.after(() => { Math.random = dice; });
    const wire = await Wire.start(t, a.clients, () => 1000 + Math.floor(random() * 3000));
    const open = async (address: string): Promise<Connection> => {
      const push = connect(`http://${address}/connect?user=ann`, options);
      t.after(push.close);
      await until("open", () => push.state === "open");
      return push;
    };
    let sent = 0;
    const send = (count: number): Promise<unknown> => a.api("POST", "publish", Array.from({ length: count }, () => JSON.stringify({ group: "g", data: sent++ }) + "\n").join(""));
    const push = await open(wire.address), first = record(push);
    await until("a position", () => first.pos);
    while (sent < 300) {
      await send(30);
      await until("the messages", () => first.seen.length >= sent);
    }
    push.close();
    await send(100);
    const second = record(await open(b.clients), first.pos);
    await second.ready;
    await send(10);
    await until("the rest", () => second.seen.includes(sent - 1));
    assert.deepEqual([...first.seen, ...second.seen], Array.from({ length: sent }, (_, n) => n));
    assert.ok(wire.cuts > 3, `${wire.cuts} cuts`);
  });

  test(`a subscription takes a new token, and is refused without the right, by ${way}`, needsNode, async t => {
    const node = await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET");
    const binds: string[] = [];
    const push = connect(`http://${node.clients}/connect`, { ...options, token: () => sign("ann", 600, { binds }), onError: () => undefined });
    t.after(push.close);
    await until("open", () => push.state === "open");
    binds.push("g");
    const allowed = record(push);
    await allowed.ready;
    await until("a position", () => allowed.pos);
    await assert.rejects(record(push, gpos(1), "secret").ready, { code: options.WebSocket ? "forbidden" : "group", reason: "forbidden" });
    await node.api("POST", "broadcast", { group: "g", data: 1 });
    await until("the message", () => allowed.seen.length);
    assert.deepEqual(allowed.seen, [1]);
    allowed.close();
    await until("it has left", async () => push.state === "open" && !(await node.api("GET", "groups/g/members"))["count"]);
  });
}

test("a subscription resumes from poll to poll", needsNode, async t => {
  const node = await Pushd.start(t);
  let polls = 0;
  // A proxy that holds streams back. The client notices that after 10 s.
  const proxy: typeof fetch = (url, init) => (url as string).includes("poll=") && ++polls ? fetch(url, init) : new Promise(() => undefined);
  const push = connect(`http://${node.clients}/connect?user=ann`, { fetch: proxy });
  t.after(push.close);
  const s = record(push);
  await until("a position", () => s.pos);
  for (let n = 0; n < 50; n++) {
    await node.api("POST", "broadcast", { group: "g", data: n });
    if (n % 10 === 9) await until("the messages", () => s.seen.includes(n));
  }
  assert.deepEqual(s.seen, Array.from({ length: 50 }, (_, n) => n));
  assert.ok(polls >= 5, `${polls} polls`);
});
