import assert from "node:assert/strict";
import { test } from "node:test";
import { inWorld, settle, Socket } from "./world.js";

/** Gives t1, t2, …, after what is in the list. */
function tokens(...first: (string | null | Error)[]): { asked: number; token(): Promise<string | null> } {
  return {
    asked: 0,
    token(): Promise<string | null> {
      this.asked++;
      const next = first.shift();
      return next instanceof Error ? Promise.reject(next) : Promise.resolve(next === undefined ? `t${this.asked}` : next);
    },
  };
}

test("a token serves until it is refused", inWorld(async w => {
  const t = tokens();
  await w.connect({ token: () => t.token() }).clock.pass(0);
  assert.deepEqual(w.socket.protocols, ["push.v1", "push.token.t1"]);
  w.socket.hello();
  w.socket.end();
  await w.next();
  assert.equal(w.socket.token, "t1"); // whoever makes tokens is spared after an outage
  w.socket.end(4201, "expired");
  await settle();
  assert.equal(w.socket.token, "t2"); // at once
  w.socket.hello();
  await w.clock.pass(6000);
  w.socket.end(4201, "expired");
  await settle();
  assert.equal(w.socket.token, "t3");
  assert.deepEqual(w.states.slice(-2), [["open"], ["connecting"]]);
}));

test("a new token that has ended already is replaced, but not at once", inWorld(async w => {
  const t = tokens();
  await w.connect({ token: () => t.token() }).clock.pass(0);
  for (let i = 1; i < 3; i++) {
    w.socket.end(4201, "expired"); // the clock of whoever makes them is wrong
    assert.equal(w.push.state, "waiting");
    await w.next();
    assert.equal(w.socket.token, `t${i + 1}`);
  }
}));

test("a refused token is replaced: an old one at once, and a new one after a delay", inWorld(async w => {
  const t = tokens();
  await w.connect({ token: () => t.token() }).clock.pass(0);
  w.socket.hello();
  await w.clock.pass(6000);
  w.socket.end();
  await w.next();
  const refuse = (code: string): void => {
    w.socket.say({ type: "error", code, message: "no" });
    w.socket.end(4000, "auth");
  };
  refuse("signature"); // the keys have changed meanwhile
  await settle();
  assert.equal(w.socket.token, "t2");
  refuse("signature");
  assert.equal(w.push.state, "waiting");
  assert.deepEqual([w.why?.reason, w.errors], ["signature: no", ["refused"]]);
  await w.next();
  assert.equal(w.socket.token, "t3");
}));

/** Like the SDK of an identity provider, it returns the same token until it is told of a refusal. */
function cache(): { hints: unknown[]; token: (signal: AbortSignal, refused?: boolean) => string } {
  const hints: unknown[] = [];
  let issued = 1;
  return {
    hints,
    token(_, refused) {
      hints.push(refused);
      if (refused) issued++;
      return `t${issued}`;
    },
  };
}

test("a cache learns of a refused token", inWorld(async w => {
  const { hints, token } = cache();
  await w.connect({ token }).clock.pass(0);
  w.socket.hello();
  await w.clock.pass(6000);
  w.socket.end(4201, "expired");
  await settle();
  assert.deepEqual([w.socket.token, hints], ["t2", [false, true]]);
  w.socket.hello();
  void w.push.bind("staff");
  w.socket.say({ type: "error", ref: w.socket.sent[0]!["ref"], code: "forbidden", message: "no" });
  await settle();
  assert.equal(w.socket.sent[1]!["token"], "t3");
}));

test("an unchanged token renews nothing", inWorld(async w => {
  const { hints, token } = cache();
  await w.connect({ token }).clock.pass(0);
  w.socket.hello({ ttl_ms: 3600_000, ping_ms: 1e9 });
  await w.clock.pass(3600_000 - 38_000);
  assert.deepEqual([hints, w.socket.sent.map(command => command["token"])], [[false, false, true], ["t2"]]);
}));

test("an unchanged token that is refused is tried with backoff", inWorld(async w => {
  await w.connect({ token: () => "t" }).clock.pass(0);
  const waits = [];
  for (let i = 0; i < 4; i++) {
    w.socket.end(4201, "expired");
    waits.push(await w.next());
  }
  assert.deepEqual(waits, [500, 1000, 2000, 4000]);
}));

test("a slow renewal has one request at a time", inWorld(async w => {
  const signals: AbortSignal[] = [];
  await w.connect({ token: signal => signals.push(signal) === 1 ? "t" : new Promise(() => undefined) }).clock.pass(0);
  w.socket.hello({ ttl_ms: 3600_000, ping_ms: 1e9 });
  await w.clock.pass(3600_000 - 46_000);
  for (let second = 0; second < 45; second++) {
    await w.clock.pass(1000);
    assert.ok(signals.slice(1).filter(signal => !signal.aborted).length <= 1);
  }
  assert.ok(signals.length > 2, "a request that hangs is not repeated");
}));

test("without a token for now it tries again, without any it is closed", inWorld(async w => {
  const t = tokens(new Error("no network"), new Error("still none"), "t");
  await w.connect({ token: () => t.token() }).clock.pass(0);
  assert.equal(w.why?.reason, "Error: no network");
  await w.next();
  assert.equal(t.asked, 3);
  w.push.close();

  const none = tokens(null);
  await w.connect({ token: () => none.token() }).clock.pass(0);
  assert.deepEqual([w.push.state, w.why.reason, none.asked], ["closed", "no token", 1]);
  await w.clock.pass(1e6);
  assert.equal(none.asked, 1);
}));

test("a token that throws, hangs or comes too late", inWorld(async w => {
  w.connect({ token: () => { throw new Error("at once"); } });
  await w.clock.pass(0);
  assert.equal(w.why?.reason, "Error: at once");
  w.push.close();

  let give: (token: string) => void = () => undefined;
  let signal!: AbortSignal;
  w.connect({ token: s => { signal = s; return new Promise(resolve => { give = resolve; }); } });
  await w.clock.pass(0);
  const late = give;
  await w.clock.pass(10_600);
  assert.equal(w.push.state, "waiting");
  assert.ok(signal.aborted);
  late("late");
  await w.clock.pass(100);
  assert.equal(w.sockets.length, 0);
  await w.clock.pass(5000);
  w.push.close();
  give("later");
  await w.clock.pass(100);
  assert.equal(w.sockets.length, 0);
}));

test("what no WebSocket takes is asked for again", inWorld(async w => {
  const t = tokens("not a token");
  class Strict extends Socket {
    constructor(url: string, protocols: string[]) {
      super(url, protocols);
      if (this.token === "not a token") throw new SyntaxError("bad protocol");
      w.sockets.push(this);
    }
  }
  await w.connect({ token: () => t.token(), WebSocket: Strict }).clock.pass(0);
  assert.equal(w.why?.reason, "SyntaxError: bad protocol");
  await w.next();
  assert.equal(w.socket.token, "t2");
}));

test("a connection is kept by a new token before the old one ends", inWorld(async w => {
  const t = tokens("t1", new Error("no network"), "bad");
  await w.connect({ token: () => t.token(), onError: () => undefined }).clock.pass(0);
  w.socket.hello({ ttl_ms: 3600_000, ping_ms: 1e9 });
  await w.clock.pass(3600_000 - 60_000);
  assert.equal(t.asked, 1);
  await w.clock.pass(20_000); // 45 s before the end by the dice
  assert.equal(t.asked, 3);
  const logins = (): Record<string, unknown>[] => w.socket.sent.filter(c => c["type"] === "login");
  assert.deepEqual(logins().map(c => c["token"]), ["bad"]);
  w.socket.say({ type: "error", ref: logins()[0]!["ref"], code: "login", message: "no" });
  await w.clock.pass(5000);
  assert.deepEqual(logins().map(c => c["token"]), ["bad", "t4"]);
  w.socket.say({ type: "ok", ref: logins()[1]!["ref"], ttl_ms: 40 * 86400_000 }); // longer than a timer runs
  for (let i = 0; i < 24; i++) await w.clock.pass(1000);
  assert.equal(t.asked, 4);
  assert.equal(w.sockets.length, 1);
  w.socket.end();
  await w.next();
  assert.equal(w.socket.token, "t4");
}));

test("who has left meanwhile is closed", inWorld(async w => {
  const t = tokens("t1", null);
  await w.connect({ token: () => t.token() }).clock.pass(0);
  w.socket.hello({ ttl_ms: 10_000 });
  await w.clock.pass(5000);
  assert.equal(w.push.state, "closed");
  assert.ok(w.socket.closed);
}));

test("HTML in place of a token is named, and retried", inWorld(async w => {
  const source = tokens("<!doctype html>");
  await w.connect({ token: () => source.token() }).clock.pass(0);
  assert.match(w.why?.reason ?? "", /returned HTML/);
  await w.next();
  assert.equal(w.socket.token, "t2");
}));

test("a WebSocket that breaks has a reason", inWorld(async w => {
  await w.connect().clock.pass(0);
  w.socket.end();
  assert.deepEqual([w.why?.reason, w.errors], ["the connection is closed", []]);
}));
