// What the client reports about its own failures.
import assert from "node:assert/strict";
import { test } from "node:test";
import { serverApi } from "../src/backend.js";
import { connect } from "../src/rooms.js";
import { inWorld, settle, Socket, type World } from "./world.js";

const never = (): Promise<never> => new Promise(() => undefined);
const summary = (w: World): string[] => w.reports.map(r => [r["url"], r["stage"], r["reason"], r["token"]].join(" ").trim());

/** Ends every WebSocket for a time. */
async function refuse(w: World, ms: number, code?: number): Promise<void> {
  for (let left = ms, seen = w.sockets.length - 1; left > 0; left -= 100) {
    if (w.sockets.length > seen) w.socket.end(code);
    seen = w.sockets.length;
    await w.clock.pass(100);
  }
}

test("a healthy client and a short outage cause no report", inWorld(async w => {
  await w.connect().next();
  await refuse(w, 1000);
  await w.next();
  w.socket.hello();
  await w.clock.pass(20_000);
  assert.deepEqual([w.reports, w.sockets.flatMap(s => s.reports)], [[], []]);
}));

test("a gateway that is out of reach is reported ever less often, with the token as a voucher", inWorld(async w => {
  await w.connect({ token: () => "t" }, "wss://push.example/connect?client=shop&version=4.2").next();
  await refuse(w, 20_000);
  assert.deepEqual(summary(w), ["https://push.example/connect?report=1 connect network t"]);
  assert.equal(w.reports[0]?.["client"], "shop/4.2");
  await refuse(w, 600_000);
  assert.ok(w.reports.length >= 6 && w.reports.length <= 10, `${w.reports.length} reports`);
}));

test("a slow token goes to reportUrl", inWorld(async w => {
  await w.connect({ token: never, reportUrl: "/report" }).clock.pass(11_000);
  assert.deepEqual(summary(w), ["/report token timeout"]);
  assert.equal(w.reports[0]?.["waited_ms"], 10_500);
}));

test("a report has no error text of the application, and reportUrl gets no token", inWorld(async w => {
  await w.connect({ token: () => Promise.reject(new Error("secret")), reportUrl: "/report" }).clock.pass(20_000);
  assert.deepEqual(Object.keys(w.reports[0] ?? {}).filter(name => name !== "client"), ["url", "type", "stage", "reason", "waited_ms", "id"]);
  assert.deepEqual(summary(w), ["/report token error"]);
}));

test("a node knows of its own refusals", inWorld(async w => {
  await w.connect({ fetch: () => Promise.resolve(Response.json({ code: "max_conns", error: "full" }, { status: 503 })) }).next();
  await refuse(w, 60_000, 4104);
  assert.deepEqual(w.reports, []);
}));

test("an offline device blames nobody", inWorld(async w => {
  const before = Object.getOwnPropertyDescriptor(globalThis, "navigator");
  Object.defineProperty(globalThis, "navigator", { value: { onLine: false }, configurable: true });
  try {
    await w.connect({ token: never }).clock.pass(300_000);
    assert.deepEqual(w.reports, []);
  } finally {
    if (before) Object.defineProperty(globalThis, "navigator", before);
    else Reflect.deleteProperty(globalThis, "navigator");
  }
}));

test("a failing handler is reported over the connection, once in 15 s", inWorld(async w => {
  const uncaught = globalThis.queueMicrotask;
  await w.connect({ onMessage: () => { throw new Error("secret"); } }).next();
  w.socket.hello();
  for (let second = 0; second < 20; second++) {
    globalThis.queueMicrotask = () => undefined;
    w.socket.say({ data: second });
    globalThis.queueMicrotask = uncaught;
    await w.clock.pass(1000);
  }
  assert.deepEqual(w.socket.reports.map(c => [c["type"], c["stage"], c["reason"]].join(" ")), ["report handler error", "report handler error"]);
}));

test("a subscription token that does not come is reported", inWorld(async w => {
  class Opened extends Socket {
    constructor(url: string, protocols: string[]) {
      super(url, protocols);
      w.sockets.push(this);
    }
  }
  const push = w.push = connect("https://push.example/connect", { WebSocket: Opened, onError: () => undefined });
  await w.next();
  w.socket.hello();
  push.subscribe("room", { token: never }).ready.catch(() => undefined);
  await w.clock.pass(11_000);
  assert.deepEqual(w.socket.reports.map(c => [c["stage"], c["waited_ms"]]), [["subscribe", 10_000]]);
}));

test("a back end forwards at most 16 reports at once, and never fails", async () => {
  const targets: unknown[] = [], answers: (() => void)[] = [];
  const api = serverApi("http://node", {
    fetch: url => new Promise(resolve => { targets.push(url); answers.push(() => { resolve(Response.json({})); }); }),
  });
  assert.equal(await api.report("ann", "not JSON"), false);
  const all = Array.from({ length: 20 }, () => api.report("ann", "{}"));
  await settle();
  for (const answer of answers) answer();
  assert.equal((await Promise.all(all)).filter(Boolean).length, 16);
  assert.equal(targets[0], "http://node/v1/reports?user=ann");
});
