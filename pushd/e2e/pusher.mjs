// Pusher's own SDKs against three nodes; see pusher_test.go. Every setting keeps them on loopback.
import assert from "node:assert/strict";
import net from "node:net";
import { afterEach, test } from "node:test";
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

let cleanups = [];
afterEach(() => {
  cleanups.forEach((f) => f());
  cleanups = [];
});

// until waits for get() to equal want.
async function until(get, want = true) {
  for (const end = Date.now() + 60_000; ; await pause(20)) {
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
  channel.bind_global((event, data, meta) => channel.log.push({ event, data, meta }));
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

test("a public channel gets events from every node, in order", async () => {
  const clients = await Promise.all(nodes.map((_, i) => connect(i)));
  const channels = await Promise.all(clients.map((c) => join(c, "news")));
  for (const [i, server] of api.entries()) await server.trigger("news", "item", { i });
  await api[2].trigger(["news", "empty"], "item", "plain text");
  await api[1].triggerBatch([{ channel: "news", name: "item", data: [3] }, { channel: "news", name: "item", data: [4] }]);
  await settle(...channels);
  const first = [{ i: 0 }, { i: 1 }, { i: 2 }];
  for (const channel of channels) assert.deepEqual(channel.got("item"), [...first, "plain text", [3], [4]]);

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
  const [one, two, other] = await Promise.all([connect(0, "ann"), connect(1, "ann"), connect(1, "bob")]);
  const got = [[], [], []];
  for (const [i, client] of [one, two, other].entries()) {
    client.user.bind("note", (data) => got[i].push(data));
    client.signin();
    await until(() => client.user.serverToUserChannel?.subscribed);
  }
  await api[2].sendToUser("ann", "note", { n: 1 });
  await api[2].sendToUser("bob", "note", { n: 2 });
  await until(() => got, [[{ n: 1 }], [{ n: 1 }], [{ n: 2 }]]);
  await until(() => api[2].terminateUserConnections("ann").then(() => true, (e) => e.body));
  await until(() => [one, two, other].map((c) => c.connection.state), ["disconnected", "disconnected", "connected"]);
});

test("the node's own API reaches these clients, and theirs reaches its clients", async () => {
  const channel = await join(await connect(0), "mixed");
  const abort = new AbortController();
  cleanups.push(() => abort.abort());
  const stream = (await fetch(`http://${nodes[1].clients}/connect?user=shop:cy&group=shop:mixed`, { signal: abort.signal })).body.getReader();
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
  await until(() => get(1, "/channels", { filter_by_prefix: "lobby;" }), { channels: { "lobby;1": {} } });
  await join(clients[0], "clock");
  clients[0].disconnect(); // the second channel shows when this node has reported its departures
  await until(() => hookNames("clock"), ["channel_occupied", "channel_vacated"]);
  await until(() => get(0, "/channels/lobby;1"), { occupied: true });
  assert.deepEqual(await hookNames("lobby;1"), ["channel_occupied"]);
  clients.forEach((c) => c.disconnect());
  await until(() => hookNames("lobby;1"), ["channel_occupied", "channel_vacated"]);
  await until(() => get(2, "/channels/lobby;1"), { occupied: false });
});

