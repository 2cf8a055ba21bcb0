// Logins with a cookie, and their end.
import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";
import { serverApi, signToken } from "../src/backend.js";
import { connect, type Connection, type Message, type Options, type SocketClass } from "../src/index.js";
import { needsNode, Pushd, secret, until } from "./pushd.js";
import { inWorld, settle } from "./world.js";

test("without a token function, a connection lasts until the node ends it, and then comes back", inWorld(async w => {
  await w.connect().clock.pass(0);
  w.socket.hello({ ttl_ms: 60_000, ping_ms: 1e9 });
  await w.clock.pass(70_000);
  assert.deepEqual([w.push.state, w.socket.sent], ["open", []]);
  w.socket.end(4201, "expired");
  assert.ok(await w.next() <= 1000);
}));

test("a cookie is refreshed before the first attempt and after a refusal, but not after an outage", inWorld(async w => {
  let refreshes = 0;
  await w.connect({ refreshCookie: () => { refreshes++; } }).clock.pass(0);
  assert.deepEqual([refreshes, w.socket.protocols], [1, ["push.v1"]]);
  w.socket.hello({ ttl_ms: 10_000 });
  await w.clock.pass(10_000);
  w.socket.end(4201, "expired");
  await settle();
  assert.deepEqual([refreshes, w.sockets.length], [2, 2]); // at once
  w.socket.end();
  await w.next();
  assert.equal(refreshes, 2);
  w.socket.end(4000, "auth"); // the browser has deleted the cookie meanwhile
  await settle();
  assert.deepEqual([refreshes, w.sockets.length], [3, 4]);
  w.socket.end(4000, "auth");
  await w.next();
  assert.equal(refreshes, 4);
}));

test("a missing cookie is tried again", async () => {
  const f = (options: Partial<Options>): Promise<void> => inWorld(async w => {
    await w.connect(options).clock.pass(0);
    for (let refusals = 0; refusals < 3; refusals++) {
      w.socket.say({ type: "error", code: "malformed", message: "no token" });
      w.socket.end(4000, "auth");
      await w.next();
    }
    w.socket.hello();
    assert.equal(w.push.state, "open");
  })();
  await f({});
  await f({ refreshCookie: () => true });
});

test("a failed refresh is retried, and false ends the connection", inWorld(async w => {
  let refreshes = 0;
  await w.connect({ refreshCookie: () => refreshes++ ? false : Promise.reject(new Error("502")) }).clock.pass(0);
  assert.deepEqual([w.push.state, w.why?.reason], ["waiting", "Error: 502"]);
  await w.clock.pass(1000);
  assert.deepEqual([w.push.state, w.why?.reason, w.sockets.length], ["closed", "no cookie", 0]);
}));

test("after a logout, that login's tab is closed and acknowledges nothing", needsNode, async t => {
  const node = await Pushd.start(t, "--inbox", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET");
  const api = serverApi(`http://${node.private}`), seen: unknown[] = [];
  const open = (sid: string, options: Partial<Options>): Connection => {
    const push = connect(`http://${node.clients}/connect`, { token: () => signToken(secret, { user: "ann", ttl: 600, sid }), ...options });
    t.after(push.close);
    return push;
  };
  const handler = { onMessage: (m: Message) => seen.push(m.data) }, noSocket = false as unknown as SocketClass;
  const tabs = [open("laptop", { ...handler, WebSocket }), open("laptop", { ...handler, WebSocket: noSocket })], phone = open("phone", { WebSocket });
  await until("the connections", () => [...tabs, phone].every(push => push.state === "open"));
  await api.endLogin("ann", "laptop", "10m");
  await node.api("POST", "send", { user: "ann", class: "stored", data: 1 });
  tabs.push(open("laptop", { ...handler, WebSocket }));
  await until("the end of the tabs", () => tabs.every(push => push.state === "closed"));
  assert.deepEqual([seen, phone.state, (await api.userMessages("ann")).count], [[], "open", 1]);
});
