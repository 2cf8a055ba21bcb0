// What the client tells the node about its handlers and its attempts.
import assert from "node:assert/strict";
import { test } from "node:test";
import { inWorld, type World } from "./world.js";

const taking = (ms: number) => (): Promise<void> => new Promise(resolve => setTimeout(resolve, ms));

async function receive(w: World, ms: number, frame: object = { pos: "e-1", data: 1 }): Promise<void> {
  await w.connect({ onMessage: taking(ms) }).next();
  w.socket.hello();
  w.socket.say(frame);
}

test("a handler that keeps up costs no frame of its own", inWorld(async w => {
  await receive(w, 2000);
  await w.clock.pass(26_000);
  assert.deepEqual(w.socket.receipts, [["ack", [1, 2000, 2000]]]);
}));

test("without acknowledgements, the first receipt and then one for 200 messages get a frame", inWorld(async w => {
  await receive(w, 1, { data: 1 });
  for (const count of [150, 100, 0]) {
    await w.clock.pass(25_000);
    for (let i = 0; i < count; i++) w.socket.say({ data: 1 });
  }
  assert.deepEqual(w.socket.receipts.map(([type, handled]) => [type, (handled as number[])[0]]), [["ping", 1], ["ping", 250]]);
}));

test("a handler that falls behind is told at once, and until it has finished", inWorld(async w => {
  await receive(w, 8000);
  await w.clock.pass(20_000);
  assert.deepEqual(w.socket.receipts, [["ping", [0, 0, 3100]], ["ping", [0, 0, 6200]], ["ping", [1, 8000, 8000]]]);
}));

test("a handler that blocks the page is told afterwards", inWorld(async w => {
  await w.connect({ onMessage: () => { w.clock.sleep(8000); } }).next();
  w.socket.hello();
  w.socket.say({ data: 1 });
  await w.clock.pass(4000);
  assert.deepEqual(w.socket.receipts, [["ping", [1, 8000, 8000]]]);
}));

test("nobody waits in a hidden tab", inWorld(async w => {
  Object.assign(globalThis, { document: { hidden: true } });
  try {
    await receive(w, 20_000);
    await w.clock.pass(26_000);
    assert.deepEqual(w.socket.receipts, [["ack", [1, 0, 0]]]);
  } finally {
    Reflect.deleteProperty(globalThis, "document");
  }
}));

test("nobody waits while the device sleeps", inWorld(async w => {
  await receive(w, 4000);
  w.clock.sleep(15_000);
  await w.clock.pass(0); // the overdue timers run
  await w.clock.pass(11_000);
  assert.deepEqual(w.socket.receipts, [["ack", [1, 0, 0]]]);
}));

test("a request says for how long the client has tried, but not for how long it has slept", inWorld(async w => {
  await w.connect().next();
  const page = w.socket.query.get("page"), took = await w.next();
  assert.ok(took > 10_000 && page);
  assert.deepEqual([w.socket.query.get("waited"), w.socket.query.get("page")], [String(took), page]);
  w.clock.sleep(600_000);
  await w.next();
  assert.ok(Number(w.socket.query.get("waited")) < 40_000, w.socket.url);
}));

test("the backoff after a short connection counts as waiting", inWorld(async w => {
  await w.connect().next();
  let took = 0;
  for (let i = 0; i < 5; i++) {
    w.socket.hello();
    w.socket.end();
    took = await w.next();
  }
  assert.ok(took > 3000);
  assert.equal(w.socket.query.get("waited"), String(took));
}));

test("a sample goes through reportUrl, and a client ends its own report", inWorld(async w => {
  await w.connect({ reportUrl: "/report" }).next();
  assert.equal(w.socket.query.get("samples"), "1");
  w.socket.hello({ sample: "a.b" });
  w.socket.end();
  await w.next();
  await w.next(); // the attempt times out
  w.socket.hello();
  w.socket.end();
  await w.next();
  w.socket.hello();
  assert.deepEqual(w.reports.map(r => [r["url"], r["stage"], r["sample"]]), [["/report", "open", "a.b"], ["/report", "connect", undefined], ["/report", "open", undefined]]);
}));
