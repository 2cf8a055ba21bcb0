// The requests for subscription tokens.
import assert from "node:assert/strict";
import { test } from "node:test";
import { connect, type RoomConnection } from "../src/rooms.js";
import { inWorld, Socket, type World } from "./world.js";

const pos = "0123456789abcdef";

function connectRooms(w: World): RoomConnection {
  Math.random = () => 0.5;
  class Opened extends Socket {
    constructor(url: string, protocols: string[]) {
      super(url, protocols);
      w.sockets.push(this);
    }
  }
  const push = connect("https://push.example/connect", { WebSocket: Opened, fetch: () => Promise.reject(new TypeError()), onError: () => undefined });
  w.push = push;
  return push;
}

test("attempts to connect share the pending request of each room", inWorld(async w => {
  const push = connectRooms(w);
  let calls = 0;
  const token = (): Promise<string> => new Promise(resolve => { calls++; setTimeout(() => { resolve("s"); }, 8000); });
  for (let n = 0; n < 30; n++) push.subscribe(`room:${n}`, { pos, token });
  for (let attempts = 0; attempts < 2; attempts++) {
    await w.next();
    assert.ok(!w.socket.query.has("subscribe"), "a room without its token would be refused");
    w.socket.end(1012);
  }
  await w.clock.pass(10_000);
  assert.equal(calls, 30);
}));

test("a request is aborted before the next one, which gets more time, and when its room closes", inWorld(async w => {
  const push = connectRooms(w), began = w.clock.now, signals: AbortSignal[] = [], abortedAt: number[] = [];
  const room = push.subscribe("room", {
    token(signal) {
      assert.ok(signals.every(earlier => earlier.aborted));
      signals.push(signal!);
      signal!.addEventListener("abort", () => abortedAt.push(w.clock.now - began));
      return new Promise(() => undefined);
    },
  });
  await w.next();
  w.socket.hello({ ping_ms: 1e9 });
  await w.clock.pass(40_000);
  room.close();
  assert.deepEqual(abortedAt, [10_000, 30_500, 40_000]);
}));

test("a refused token is replaced, and only the application's no is final", inWorld(async w => {
  const push = connectRooms(w), hints: unknown[] = [], tokens = ["cached", "cached", "new"];
  const room = push.subscribe("room", { token: (_, refused) => tokens[hints.push(refused) - 1] ?? null });
  const outcome = room.ready.catch((error: unknown) => (error as { code: string }).code);
  await w.next();
  w.socket.hello({ ping_ms: 1e9 });
  for (let binds = 0; binds < 4; binds++) {
    await w.clock.pass(30_000);
    w.socket.say({ type: "error", ref: w.socket.sent[binds]!["ref"], code: "forbidden", message: "no" });
  }
  assert.equal(await outcome, "forbidden");
  assert.deepEqual([hints, w.socket.sent.map(bind => bind["token"])], [[false, true, true, true], [...tokens, null]]);
}));
