// The client against the built node.
import assert from "node:assert/strict";
import { test, type TestContext } from "node:test";
import { WebSocket } from "ws";
import { connect, type Connection, type Options } from "../src/index.js";
import { needsNode, Pushd, sign, until, Wire } from "./pushd.js";
import { seeded } from "./world.js";

Reflect.deleteProperty(globalThis, "WebSocket"); // newer versions of Node have one; the tests say which way
const ways: Record<string, Pick<Options, "WebSocket">> = { WebSocket: { WebSocket }, requests: {} };

interface Client extends Connection { seen: unknown[]; told: string[] }

/** Connects until the end of the test and notes what it hears. */
function client(t: TestContext, address: string, options: Partial<Options> = {}): Client {
  const seen: unknown[] = [], told: string[] = [];
  const push = connect(`http://${address}/connect${options.token ? "" : "?user=ann"}`, {
    onMessage: m => { seen.push(m.data); },
    onGap: g => { seen.push(g.reason); },
    onState: (state, why) => { told.push(why ? `${state} ${why.code}` : state); },
    ...options,
  });
  t.after(push.close);
  return Object.assign(push, { seen, told });
}

for (const [way, options] of Object.entries(ways)) {
  for (const kind of ["normal", "stored"]) test(`${kind} messages behind a wire that cuts at random places, by ${way}`, needsNode, async t => {
    const node = await Pushd.start(t, "--inbox", "1", "--knob", "replay.messages_max=4096", "--knob", "inbox.messages_max=4096");
    const random = seeded(7), { random: dice } = Math;
    Math.random = () => random() / 100; // the time between attempts is tested elsewhere
    t.after(() => { Math.random = dice; });
    const wire = await Wire.start(t, node.clients, () => 400 + Math.floor(random() * 8000));
    const c = client(t, wire.address, options);
    await until("a position", () => c.pos);
    const all = 1000;
    for (let n = 0; n < all;) {
      const lines = Array.from({ length: 1 + Math.floor(random() * 40) }, () => JSON.stringify({ user: "ann", class: kind, data: n++ }) + "\n");
      await node.api("POST", "publish", lines.join(""));
      await until("most", () => c.seen.length > n - 500); // a longer queue would overflow
    }
    await node.api("POST", "send", { user: "ann", class: kind, data: "end" });
    await until("the last message", () => c.seen.at(-1) === "end");
    const end = c.seen.length - 1;
    assert.deepEqual(c.seen.slice(0, end), Array.from({ length: end }, (_, n) => n));
    assert.ok(end >= all && wire.cuts > 10, `${end} messages, ${wire.cuts} cuts`);
  });

  test(`kicked, barred, and a node that starts anew, by ${way}`, needsNode, async t => {
    const node = await Pushd.start(t);
    const wire = await Wire.start(t, node.clients);
    let c = client(t, wire.address, options);
    await until("open", () => c.state === "open");
    await node.api("POST", "send", { user: "ann", data: 1 });
    await until("a message", () => c.pos && c.seen.length);
    const again = await Pushd.start(t);
    wire.to = again.clients;
    await node.stop();
    await until("the next node", () => c.seen.length === 2); // it does not know the position
    await again.api("POST", "send", { user: "ann", data: 2 });
    await until("its message", () => c.seen.length === 3);
    assert.deepEqual(c.seen, [1, "replay", 2]);
    assert.equal(c.told[1], "waiting 1012");

    await again.api("DELETE", "users/ann/sessions?bar=1m");
    await until("kicked", () => c.state === "closed");
    c = client(t, wire.address, options);
    await until("barred", () => c.state === "closed");
    assert.deepEqual(c.told, ["closed 4001"]);
  });

  test(`tokens, by ${way}`, needsNode, async t => {
    const node = await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--auth-jwt-leeway", "0s", "--knob", "heartbeat.ws.interval=1s", "--knob", "heartbeat.stream.interval=1s");
    let asked = 0;
    const c = client(t, node.clients, { ...options, token: () => sign("ann", asked++ ? 2 : -1) }); // the first has ended
    const lines = (): number => c.told.filter(state => state === "open").length;
    // A WebSocket goes on with a new token; if this machine is busy, perhaps not the first time.
    for (let n = 0; asked < 3 || options.WebSocket && lines() >= asked - 1; n++) {
      await until("open", () => c.state === "open");
      await node.api("POST", "send", { user: "ann", data: n });
      await until("message", () => c.seen.length > n);
    }
    assert.deepEqual(c.seen, c.seen.map((_, n) => n));
    assert.equal(c.told[0], "waiting 4201");
    const no = client(t, node.clients, { ...options, token: () => "no.token", onError: () => undefined });
    await until("refused twice", () => no.told.length > 2);
    assert.deepEqual(no.told.slice(0, 3), ["waiting 4000", "connecting", "waiting 4000"]);
  });
}

test("groups and who is in them", needsNode, async t => {
  const node = await Pushd.start(t, "--presence-groups", "room:*");
  const wire = await Wire.start(t, node.clients);
  const people: string[] = [];
  const c = client(t, wire.address, { WebSocket, onPresence: p => { people.push(`${p.user} ${p.type}`); } });
  await c.bind("room:7");
  await node.api("POST", "broadcast", { group: "room:7", data: 1 });
  await until("a message to the group", () => c.seen.length);
  await assert.rejects(c.bind(""), /group/);
  const bob = connect(`http://${node.clients}/connect?user=bob`, { WebSocket, onMessage: () => undefined });
  t.after(bob.close);
  await bob.bind("room:7");
  await until("bob is there", () => people.includes("bob join"));
  wire.cut();
  await node.api("POST", "broadcast", { group: "room:7", data: 2 });
  await until("what was missed", () => c.seen.includes(2));
  await node.api("POST", "broadcast", { group: "room:7", data: 3 });
  await until("another message", () => c.seen.includes(3));
  assert.deepEqual(c.seen.filter(what => what !== "replay"), [1, 2, 3]); // join frames are not replayed
});

test("stored messages wait for their user, and do not come again", needsNode, async t => {
  const node = await Pushd.start(t, "--inbox", "1");
  const store = (data: number): Promise<unknown> => node.api("POST", "send", { user: "ann", class: "stored", data });
  assert.match(JSON.stringify(await store(1)), /^{"delivered":0,"stored":1,"seq":\d+}$/);
  const first = client(t, node.clients, { WebSocket });
  await until("what was stored", () => first.seen.length === 1);
  await store(2);
  await until("what is stored", () => first.seen.length === 2);
  first.close();
  await until("it has left", async () => !(await node.api("GET", "users/ann"))["online"]);
  await store(3);
  const second = client(t, node.clients, { WebSocket }); // without a position
  await until("the rest", () => second.seen.includes(3));
  assert.deepEqual([first.seen, second.seen], [[1, 2], [3]]);
});

test("a stored message whose handler has not finished comes again, also after a reconnect", needsNode, async t => {
  const node = await Pushd.start(t, "--inbox", "1");
  const wire = await Wire.start(t, node.clients);
  const store = (data: number): Promise<unknown> => node.api("POST", "send", { user: "ann", class: "stored", data });
  let calls = 0;
  const stuck = client(t, wire.address, { WebSocket, onMessage: () => new Promise(() => { calls++; }) });
  await store(1);
  await until("the handler runs", () => calls);
  wire.cut();
  await until("it is back", () => stuck.told.filter(state => state === "open").length === 2);
  stuck.close();
  await until("it has left", async () => !(await node.api("GET", "users/ann"))["online"]);
  await store(2);
  const next = client(t, node.clients, { WebSocket });
  await until("the second message", () => next.seen.includes(2));
  assert.deepEqual(next.seen, [1, 2]);
});

test("a token whose nbf is a moment ahead connects", needsNode, async t => {
  const node = await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--auth-jwt-leeway", "0s");
  await Promise.all(Object.values(ways).map(async options => {
    const c = client(t, node.clients, { ...options, token: () => sign("ann", 600, { nbf: Date.now() / 1000 + 1.5 }) });
    await until("open or closed", () => c.state === "open" || c.state === "closed");
    assert.equal(c.state, "open");
  }));
});

test("a proxy that lets no WebSocket through", needsNode, async t => {
  const node = await Pushd.start(t);
  class Shut extends WebSocket {
    constructor(url: string, protocols: string[]) { super(url.replace("/connect", "/nowhere"), protocols); }
  }
  const c = client(t, node.clients, { WebSocket: Shut });
  await until("open", () => c.state === "open");
  await node.api("POST", "send", { user: "ann", data: 1 });
  await until("a message", () => c.seen.length);
});
