// Pusher's own SDKs against three nodes; see pusher_test.go. Every setting keeps them on loopback.
import assert from "node:assert/strict";
import http from "node:http";
import net from "node:net";
import { after, describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import Echo from "laravel-echo";
import Server from "pusher";
import pusherJS from "pusher-js";

const Pusher = pusherJS.Pusher ?? pusherJS;
const control = process.argv[2];
const nodes = JSON.parse(process.argv[3]);
const host = "127.0.0.1", key = "shop-key";
const portOf = (address) => Number(address.split(":")[1]);

const backEnd = (node, options) => new Server({ appId: "1001", key, secret: "7ad3773142a6692b25b8", host, port: portOf(nodes[node].api),
  useTLS: false, encryptionMasterKeyBase64: Buffer.alloc(32, 7).toString("base64"), ...options });
const api = nodes.map((_, i) => backEnd(i));

const cleanups = [];
after(() => cleanups.forEach((f) => f()));

// until waits for get() to equal want.
async function until(get, want = true) {
  for (const end = Date.now() + 60_000; ; await pause(50)) {
    const got = await get();
    try {
      return assert.deepEqual(got, want);
    } catch (e) {
      if (Date.now() > end) throw e;
    }
  }
}

function settings(port, user, signer = api[0]) {
  return {
    wsHost: host, wsPort: port, wssPort: port, httpHost: host, cluster: "", forceTLS: false, enabledTransports: ["ws"], enableStats: false,
    channelAuthorization: { customHandler: ({ socketId, channelName }, done) => done(null, signer.authorizeChannel(socketId, channelName,
      channelName.startsWith("presence-") ? { user_id: user, user_info: { name: `Name of ${user}` } } : undefined)) },
    userAuthentication: { customHandler: ({ socketId }, done) => done(null, signer.authenticateUser(socketId, { id: user })) },
  };
}

function open(port, user, signer, appKey = key) {
  const client = new Pusher(appKey, settings(port, user, signer));
  cleanups.push(() => client.disconnect());
  return client;
}

async function connect(node, user, signer) {
  const client = open(portOf(nodes[node].clients), user, signer);
  await until(() => client.connection.state, "connected");
  return client;
}

// watch subscribes, and records the channel's events.
function watch(client, name) {
  const channel = client.subscribe(name);
  channel.log = [];
  channel.bind_global((event, data) => channel.log.push({ event, data }));
  channel.got = (event) => channel.log.filter((e) => e.event === event).map((e) => e.data);
  channel.ids = () => Object.keys(channel.members.members).sort();
  return channel;
}

async function join(client, name) {
  const channel = watch(client, name);
  await until(() => channel.subscribed);
  return channel;
}

// settle returns when the channels have had everything that was sent to them before.
async function settle(...channels) {
  const mark = String(Math.random()).replace("0.", "mark");
  await api[0].trigger(channels[0].name, mark, {});
  for (const channel of channels) await until(() => channel.got(mark).length, 1);
}

const get = async (node, path, params) => (await api[node].get({ path, params })).json();

async function order(action, node) {
  const response = await fetch(`${control}/${action}/${node}`, { method: "POST" });
  assert.equal(response.status, 200, await response.text());
}

// hooks returns the webhook events of a channel, which the SDK has verified.
async function hooks(channel, prefix = "") {
  return (await (await fetch(`${control}/hooks`)).json()).flatMap((request) => {
    const hook = api[0].webhook(request);
    assert.ok(hook.isValid() && hook.getTime() > 0, request.rawBody);
    return hook.getEvents().filter((e) => e.channel === channel && e.name.startsWith(prefix));
  });
}
const hookNames = async (...filter) => (await hooks(...filter)).map((e) => [e.name, e.user_id].join(" ").trim());

// Most of the time goes into waiting for departures, so these run at once, each with its own channels.
describe("three nodes", { concurrency: true }, () => {
  test("a public channel gets events from every node, in order, except for socket_id", async () => {
    const clients = await Promise.all(nodes.map((_, i) => connect(i)));
    const channels = await Promise.all(clients.map((c) => join(c, "news")));
    for (const [i, server] of api.entries()) await server.trigger("news", "item", { i });
    await api[2].trigger(["news", "empty"], "item", "plain text", { socket_id: clients[0].connection.socket_id });
    await api[1].triggerBatch([{ channel: "news", name: "item", data: [3] }, { channel: "news", name: "item", data: [4] }]);
    await settle(...channels);
    const first = [{ i: 0 }, { i: 1 }, { i: 2 }];
    assert.deepEqual(channels[0].got("item"), [...first, [3], [4]]);
    for (const channel of channels.slice(1)) assert.deepEqual(channel.got("item"), [...first, "plain text", [3], [4]]);

    clients[1].unsubscribe("news");
    await until(() => get(0, "/channels/news", { info: "subscription_count" }), { occupied: true, subscription_count: 2 });
  });

  test("a private channel needs the right secret, and a connection the right key", async () => {
    const good = await join(await connect(0), "private-orders");
    const bad = watch(await connect(1, "eve", backEnd(0, { secret: "another-secret-of-20" })), "private-orders");
    await until(() => bad.got("pusher:subscription_error").map((e) => e.status), [401]);
    await settle(good);
    assert.equal(bad.log.length, 1);
    await assert.rejects(backEnd(1, { secret: "another-secret-of-20" }).trigger("news", "item", {}), { status: 401 });

    const stranger = open(portOf(nodes[0].clients), "eve", api[0], "no-such-key");
    const errors = [];
    stranger.connection.bind("error", (e) => errors.push(e.data?.code ?? e.error?.data?.code));
    await until(() => [stranger.connection.state, errors.includes(4001)], ["disconnected", true]);
  });

  test("an encrypted channel is readable only with the back end's key", async () => {
    const client = await connect(1);
    const frames = [];
    client.connection.bind("message", (e) => frames.push(JSON.stringify(e)));
    const channel = await join(client, "private-encrypted-vault");
    await api[2].trigger(channel.name, "secret", { pin: "seven-eleven" });
    await until(() => channel.got("secret"), [{ pin: "seven-eleven" }]);
    assert.ok(frames.some((f) => f.includes("ciphertext")) && !frames.some((f) => f.includes("seven-eleven")));
  });

  test("a signed-in user gets their events on all nodes, and can be terminated", async () => {
    const [one, two, other] = await Promise.all([connect(0, "tess"), connect(1, "tess"), connect(1, "bob")]);
    const got = [[], [], []];
    for (const [i, client] of [one, two, other].entries()) {
      client.user.bind("note", (data) => got[i].push(data));
      client.signin();
      await until(() => client.user.serverToUserChannel?.subscribed);
    }
    await api[2].sendToUser("tess", "note", { n: 1 });
    await api[2].sendToUser("bob", "note", { n: 2 });
    await until(() => got, [[{ n: 1 }], [{ n: 1 }], [{ n: 2 }]]);
    await until(() => api[2].terminateUserConnections("tess").then(() => true, (e) => e.body));
    await until(() => [one, two, other].map((c) => c.connection.state), ["disconnected", "disconnected", "connected"]);
  });

  test("the node's own API reaches these clients, and theirs reaches its clients", async () => {
    const channel = await join(await connect(0), "mixed");
    const abort = new AbortController();
    cleanups.push(() => abort.abort());
    const stream = (await fetch(`http://${nodes[1].clients}/connect?user=cy&group=shop:mixed`, { signal: abort.signal })).body.getReader();
    let text = "";
    const read = async (word) => {
      while (!text.includes(word)) text += Buffer.from((await stream.read()).value);
    };
    await read("hello");
    await fetch(`http://${nodes[2].api}/v1/send`, { method: "POST", body: JSON.stringify({ group: "shop:mixed", event: "ours", data: { n: 1 } }) });
    await until(() => channel.got("ours"), [{ n: 1 }]);
    await api[2].trigger("mixed", "theirs", { n: 2 });
    await read(`"group":"shop:mixed","event":"theirs","data":{"n":2}}`);
  });

  test("occupied and vacated are about the fleet, not a node", async () => {
    const clients = await Promise.all(nodes.map((_, i) => connect(i)));
    await Promise.all(clients.map((c) => join(c, "lobby;1")));
    await until(() => hookNames("lobby;1"), ["channel_occupied"]);
    await until(() => get(1, "/channels", { filter_by_prefix: "lobby;" }), { channels: { "lobby;1": { occupied: true, subscription_count: 3 } } });
    await join(clients[0], "clock");
    clients[0].disconnect(); // the second channel shows when this node has reported its departures
    await until(() => hookNames("clock"), ["channel_occupied", "channel_vacated"]);
    await until(() => get(0, "/channels/lobby;1"), { occupied: true, subscription_count: 2 });
    assert.deepEqual(await hookNames("lobby;1"), ["channel_occupied"]);
    clients.forEach((c) => c.disconnect());
    await until(() => hookNames("lobby;1"), ["channel_occupied", "channel_vacated"]);
    await until(() => get(2, "/channels/lobby;1"), { occupied: false, subscription_count: 0 });
  });

  test("a presence channel lists users, not tabs, of all nodes", async () => {
    const room = "presence-room";
    const ann = await join(await connect(0, "ann"), room);
    const bob = await join(await connect(1, "bob"), room);
    const annTab = await join(await connect(2, "ann"), room);
    for (const channel of [ann, bob, annTab]) await until(channel.ids, ["ann", "bob"]);
    assert.equal(annTab.got("pusher:subscription_succeeded").length, 1);
    assert.deepEqual(bob.members.me, { id: "bob", info: { name: "Name of bob" } });
    assert.deepEqual(ann.got("pusher:member_added"), [bob.members.me]);
    await until(() => get(1, `/channels/${room}/users`), { users: [{ id: "ann" }, { id: "bob" }] });
    await until(() => get(2, `/channels/${room}`, { info: "user_count,subscription_count" }), { occupied: true, user_count: 2, subscription_count: 3 });
    await until(async () => (await api[0].trigger(room, "x", {}, { info: "user_count" })).json(), { channels: { [room]: { user_count: 2 } } });
    await until(async () => (await hookNames(room, "member")).sort(), ["member_added ann", "member_added bob"]);

    const cy = await join(await connect(0, "cy"), room);
    await until(bob.ids, ["ann", "bob", "cy"]);
    ann.pusher.disconnect(); // her other tab stays; cy leaves the same node after her
    cy.pusher.disconnect();
    await until(bob.ids, ["ann", "bob"]);
    await until(() => hookNames(room, "member_removed"), ["member_removed cy"]);
    await settle(bob, annTab);
    assert.deepEqual(bob.got("pusher:member_removed").map((m) => m.id), ["cy"]);
    assert.deepEqual(bob.got("pusher:member_added").map((m) => m.id).filter((id) => id !== "ann"), ["cy"]);
    assert.deepEqual(annTab.got("pusher:member_added").map((m) => m.id).filter((id) => id !== "bob"), ["cy"]);
  });

  test("client events go to the others, with the sender, and to the webhook", async () => {
    const room = "presence-typing";
    const [ann, bob] = await Promise.all([connect(0, "ann"), connect(2, "bob")]);
    const [sender, receiver] = await Promise.all([join(ann, room), join(bob, room)]);
    const got = [];
    receiver.bind("client-typing", (...args) => got.push(args));
    sender.trigger("client-typing", { on: true });
    await until(() => got, [[{ on: true }, { user_id: "ann" }]]);
    await until(() => hooks(room, "client_event"),
      [{ name: "client_event", channel: room, event: "client-typing", data: `{"on":true}`, socket_id: ann.connection.socket_id, user_id: "ann" }]);
    await settle(sender);
    assert.deepEqual(sender.got("client-typing"), []);

    const codes = [];
    ann.connection.bind("error", (e) => codes.push(e.data?.code ?? e.error?.data?.code));
    for (let i = 0; i < 100; i++) sender.trigger("client-flood", { i });
    await until(() => codes.includes(4301));
    assert.equal(ann.connection.state, "connected");
  });

  test("a cache channel gives its last event to a later subscriber on any node", async () => {
    const first = await join(await connect(0), "cache-price");
    await until(() => first.got("pusher:cache_miss").length, 1);
    await until(() => hookNames("cache-price", "cache"), ["cache_miss"]);
    for (const name of ["cache-price", "private-cache-price", "private-encrypted-cache-price", "presence-cache-price"]) {
      await api[1].trigger(name, "price", { euro: 1 });
      await api[1].trigger(name, "price", { euro: 2 });
      const late = await join(await connect(2, "ann"), name);
      await until(() => late.got("price"), [{ euro: 2 }]);
      assert.deepEqual(late.got("pusher:cache_miss"), []);
    }
    const { cache } = await get(0, "/channels/cache-price", { info: "cache" });
    assert.ok(cache.data === `{"euro":2}` && cache.ttl > 0 && cache.ttl <= 1800, JSON.stringify(cache));
  });

  test("Laravel Echo: listen, toOthers, here, joining, leaving, whisper and error", async () => {
    const echo = (node, user, signer) => {
      const e = new Echo({ broadcaster: "pusher", key, Pusher, withoutInterceptors: true, ...settings(portOf(nodes[node].clients), user, signer) });
      cleanups.push(() => e.disconnect());
      return e;
    };
    const logOf = (e) => {
      const log = [], note = (what) => (data) => log.push([what, data]);
      e.join("chat.1").here(note("here")).joining(note("joining")).leaving(note("leaving")).listen("OrderShipped", note("shipped")).listenForWhisper("typing", note("typing"));
      return log;
    };
    const [ann, bob] = [echo(0, 1), echo(1, 2)], names = [{ name: "Name of 1" }, { name: "Name of 2" }]; // numeric IDs
    const annLog = logOf(ann);
    await until(() => annLog, [["here", [names[0]]]]);
    const bobLog = logOf(bob);
    await until(() => bobLog, [["here", names]]);
    await until(() => annLog.slice(1), [["joining", names[1]]]);
    await api[2].trigger("presence-chat.1", "App\\Events\\OrderShipped", { order: 7 }, { socket_id: ann.socketId() });
    await until(() => bobLog.slice(1), [["shipped", { order: 7 }]]);
    bob.join("chat.1").whisper("typing", { on: true });
    await until(() => annLog.slice(2), [["typing", { on: true }]]);
    bob.leave("chat.1");
    await until(() => annLog.slice(3), [["leaving", names[1]]]);

    const errors = [];
    echo(2, 3, backEnd(0, { secret: "another-secret-of-20" })).private("orders").error((e) => errors.push(e.status));
    await until(() => errors, [401]);
  });
});

test("a live upgrade keeps connections, socket IDs, members and users", async () => {
  const room = "presence-upgrade";
  const [ann, bob, early] = await Promise.all([connect(0, "ann"), connect(1, "bob"), connect(0, "cy")]);
  const [annRoom, bobRoom] = await Promise.all([join(ann, room), join(bob, room)]);
  const notes = [], states = [];
  ann.user.bind("note", (n) => notes.push(n));
  ann.signin();
  await until(() => ann.user.serverToUserChannel?.subscribed);
  await until(async () => (await hookNames(room)).sort(), ["channel_occupied", "member_added ann", "member_added bob"]);
  await api[0].trigger("cache-upgrade", "kept", { n: 1 });
  for (const client of [ann, bob, early]) client.connection.bind("state_change", (s) => states.push(s));

  const agent = new http.Agent({ keepAlive: true }); // its connection moves to the new process too
  cleanups.push(() => agent.destroy());
  const sender = backEnd(0, { agent });
  let sent = 0, done = false;
  const traffic = (async () => {
    for (; !done; await pause(5)) await sender.trigger(room, "tick", { n: sent++ });
  })();
  await order("upgrade", 0);
  done = true;
  await traffic;
  await settle(annRoom, bobRoom);
  for (const channel of [annRoom, bobRoom]) assert.deepEqual(channel.got("tick").map((t) => t.n), [...Array(sent).keys()]);

  const cyRoom = await join(early, room); // signed for the socket ID of the old process
  for (const channel of [annRoom, bobRoom, cyRoom]) await until(channel.ids, ["ann", "bob", "cy"]);
  assert.deepEqual(cyRoom.members.get("ann").info, { name: "Name of ann" });
  const cached = await join(early, "cache-upgrade");
  await until(() => cached.got("kept"), [{ n: 1 }]);
  const senders = [];
  bobRoom.bind("client-still", (_, sender) => senders.push(sender));
  annRoom.trigger("client-still", {});
  await until(() => senders, [{ user_id: "ann" }]);
  await api[1].sendToUser("ann", "note", { n: 1 });
  await until(() => notes, [{ n: 1 }]);
  assert.deepEqual([states, bobRoom.got("pusher:member_removed")], [[], []]);

  ann.disconnect();
  await until(async () => (await hookNames(room)).sort(),
    ["channel_occupied", "client_event ann", "member_added ann", "member_added bob", "member_added cy", "member_removed ann"]);
});

test("a killed node leaves no ghosts, and its clients come back elsewhere", async () => {
  let target = 2;
  const balancer = net.createServer((socket) => {
    const upstream = net.connect(portOf(nodes[target].clients), host);
    for (const [from, to] of [[socket, upstream], [upstream, socket]]) from.on("error", () => to.destroy()).on("close", () => to.destroy()).pipe(to);
  });
  await new Promise((listening) => balancer.listen(0, host, listening));
  cleanups.push(() => balancer.close());
  const room = "presence-crash";
  const ann = await join(await connect(0, "ann"), room);
  const ghost = await join(await connect(2, "ghost"), room);
  await join(ghost.pusher, "only-there");
  const mover = await join(open(balancer.address().port, "mover"), room);
  await until(ann.ids, ["ann", "ghost", "mover"]);
  await until(() => hookNames("only-there"), ["channel_occupied"]);
  await until(async () => (await hookNames(room, "member")).length, 3);

  const before = mover.pusher.connection.socket_id;
  target = 1;
  await order("kill", 2);
  await until(() => mover.subscribed && mover.pusher.connection.socket_id !== before);
  for (const channel of [ann, mover]) await until(channel.ids, ["ann", "mover"]);
  await until(async () => (await get(1, `/channels/${room}/users`)).users, [{ id: "ann" }, { id: "mover" }]);
  await until(async () => (await hookNames(room)).includes("member_removed ghost"));
  await until(() => hookNames("only-there"), ["channel_occupied", "channel_vacated"]);
  await settle(ann, mover);
  assert.deepEqual(await hookNames(room, "channel"), ["channel_occupied"]);
});
