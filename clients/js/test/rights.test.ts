// A page whose user has gained a right gets in, although its token functions are slow, cached or faulty for a while.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Options } from "../src/index.js";
import { connect, type RoomConnection, type RoomOptions } from "../src/rooms.js";
import { Clock, seeded, Socket } from "./world.js";

const gpos = "0123456789abcdef";
const pause = (ms: number): Promise<void> => new Promise(resolve => { setTimeout(resolve, ms); });

interface Line { say(frame: object): void; end(): void }

/** A page and its node. A token is "ISSUED.GROUP.GROUP…", and the node refuses a token of any other form. */
class Site {
  readonly clock = new Clock();
  readonly errors: string[] = [];
  readonly removals = new Map<string, number>();
  binds: string[] = [];
  calls = 0; // for connection tokens
  source: NonNullable<Options["token"]> = () => this.sign(...this.binds);
  refusal?: () => Response; // of each request
  line?: Line;
  readonly push: RoomConnection;
  #issued = 0;
  #token = "";
  readonly #joined = new Set<string>();

  constructor(readonly hasWebSocket: boolean) {
    Math.random = seeded(1);
    const accept = (socket: Socket): void => { this.#accept(socket); };
    class Accepted extends Socket {
      constructor(url: string, protocols: string[]) {
        super(url, protocols);
        setTimeout(() => { accept(this); }, 1);
      }
    }
    this.push = connect("https://push.example/connect", {
      WebSocket: hasWebSocket ? Accepted : undefined,
      fetch: (url, init) => Promise.resolve(this.#respond(url as string, init)),
      token: (signal, refused) => {
        this.calls++;
        return this.source(signal, refused);
      },
      onError: error => this.errors.push(error.code),
    });
  }

  sign(...groups: string[]): string {
    return [++this.#issued, ...groups].join(".");
  }

  /** Makes the next calls for a connection token return or throw something else. */
  fail(...results: unknown[]): void {
    const { source } = this;
    this.source = (signal, refused) => {
      if (!results.length) return source(signal, refused);
      const result = results.shift();
      if (result instanceof Error) throw result;
      return result as string;
    };
  }

  async remove(group: string): Promise<void> {
    this.removals.set(group, this.#issued);
    if (this.#joined.delete(group)) this.line?.say({ type: "gap", reason: "removed", group });
    await this.clock.pass(0);
  }

  cut(): void {
    this.line?.end();
    this.line = undefined;
  }

  /** Subscribes, and resolves after a minute with "live" if a message arrives, or else with the reason of the refusal. */
  async enter(group: string, token?: RoomOptions["token"]): Promise<string> {
    let outcome = "pending";
    this.push.subscribe(group, { token, onMessage() { outcome = "live"; } }).ready.catch((error: unknown) => { outcome = (error as { reason: string }).reason; });
    await this.clock.pass(60_000);
    if (this.#joined.has(group)) this.line?.say({ group, gpos, data: 0 });
    await this.clock.pass(0);
    return outcome;
  }

  #join(group: string, pass?: string | null): { code: string; reason?: string } | undefined {
    const [issued, ...groups] = (pass ?? this.#token).split(".");
    if (pass === "" || /[\n]|.{8193}/.test(pass ?? "")) return { code: "bad_field" };
    if (!groups.includes(group)) return { code: "forbidden" };
    if (Number(issued) <= (this.removals.get(group) ?? 0)) return { code: "group", reason: "removed" };
    this.#joined.add(group);
    return undefined;
  }

  #greet(line: Line, token: string, query: URLSearchParams): void {
    this.line = line;
    this.#token = token;
    this.#joined.clear();
    const passes = new Map(query.getAll("subscription_token").map(value => value.split("@") as [string, string]));
    const groups = query.getAll("subscribe").map(value => value.split("@")[0]!), refused: Record<string, number[]> = {};
    const subscribed = groups.map((group, index) => {
      const refusal = this.#join(group, passes.get(group));
      if (refusal) (refused[refusal.reason ?? refusal.code] ??= []).push(index);
      return refusal ? 0 : 1;
    });
    line.say({ type: "hello", ping_ms: 1e9, ...groups.length && { subscribed, refused } });
    for (const group of this.#joined) line.say({ type: "position", group, gpos });
  }

  #accept(socket: Socket): void {
    if (this.refusal) {
      socket.end();
      return;
    }
    socket.open();
    socket.send = text => {
      const { type, ref, group, token } = JSON.parse(text) as { type: string; ref: number; group: string; token?: string };
      const refusal = type === "bind" ? this.#join(group, token) : type === "login" && !parseInt(token!) ? { code: "login" } : undefined;
      if (type === "login" && !refusal) this.#token = token!;
      if (type === "unbind") this.#joined.delete(group);
      setTimeout(() => {
        socket.say({ type: refusal ? "error" : "ok", ref, ...refusal }, ...type === "bind" && !refusal ? [{ type: "position", group, gpos }] : []);
      }, 1);
    };
    this.#greet(socket, socket.token!, socket.query);
  }

  #respond(url: string, init?: RequestInit): Response {
    if (init?.keepalive) return new Response(); // a report
    if (this.refusal) return this.refusal();
    const token = new Headers(init?.headers).get("authorization")!.slice("Bearer ".length);
    if (!parseInt(token)) return Response.json({ code: "signature", error: "no" }, { status: 401 });
    return new Response(new ReadableStream({
      start: body => {
        const say = (frame: object): void => { body.enqueue(Buffer.from(JSON.stringify(frame) + "\n")); };
        this.#greet({ say, end() { body.close(); } }, token, new URLSearchParams(`${url.split("?")[1]}&${init?.body as string | undefined ?? ""}`));
      },
    }));
  }
}

/** Runs a test on each transport, with a connection that has been open for a while. */
function onSite(name: string, run: (site: Site) => Promise<void>): void {
  for (const hasWebSocket of [true, false]) {
    test(`${name}, ${hasWebSocket ? "WebSocket" : "HTTP"}`, async () => {
      const site = new Site(hasWebSocket);
      try {
        await site.clock.pass(6000);
        await run(site);
      } finally {
        site.push.close();
        site.clock.restore();
      }
    });
  }
}

Reflect.deleteProperty(globalThis, "WebSocket");

const noTokens = { "nothing": "", "white space": " \n", "undefined": undefined, "a page": "<!doctype html>\n<p>", "too much": "1.a." + "x".repeat(8192) };

for (const [name, result] of Object.entries({ ...noTokens, "an error": new Error("500"), "a wrong key": "forged" })) {
  onSite(`a new right outlasts a token function that gives ${name}`, async site => {
    site.binds = ["a"];
    site.fail(result, result, result);
    assert.equal(await site.enter("a"), "live");
    assert.ok(site.errors.length);
  });
}

for (const [name, result] of Object.entries(noTokens)) {
  onSite(`a room outlasts a token function that gives ${name}`, async site => {
    const hints: unknown[] = [];
    assert.equal(await site.enter("a", (_, refused) => hints.push(refused) < 3 ? result! : site.sign("a")), "live");
    assert.deepEqual([hints, site.errors[0]], [[false, true, true], "token"]);
  });
}

onSite("a slow token function gets more time", async site => {
  site.source = () => pause(12_000).then(() => site.sign("a"));
  assert.equal(await site.enter("a"), "live");
});

onSite("a token from before the refusal does not decide", async site => {
  site.source = async () => {
    const token = site.sign(...site.binds);
    await pause(1000);
    return token;
  };
  site.binds = ["a"];
  void site.push.bind("a");
  await site.clock.pass(500);
  site.binds = ["a", "b"];
  assert.equal(await site.enter("b"), "live");
});

onSite("a new or unchanged token without the right is final", async site => {
  assert.equal(await site.enter("a"), "forbidden");
  const token = site.sign();
  site.source = () => token;
  assert.deepEqual([await site.enter("b"), await site.enter("c")], ["forbidden", "forbidden"]);
});

onSite("an ended subscription does not speak for a new one", async site => {
  assert.equal(await site.enter("a", () => null), "forbidden");
  const old = site.sign("a");
  assert.equal(await site.enter("a", () => old), "live");
  await site.remove("a");
  assert.equal(await site.enter("a", () => site.sign("a")), "live");
  await site.remove("a");
  site.binds = ["a"];
  assert.equal(await site.enter("a"), "live");
});

onSite("an invitation bypasses the cache, and a removal without one is final", async site => {
  let cached = site.sign("a");
  site.source = (_, refused) => cached = refused ? site.sign("a") : cached;
  assert.equal(await site.enter("a"), "live");
  await site.remove("a");
  assert.equal(await site.enter("a"), "live");
  await site.remove("a");
  site.removals.set("a", Infinity);
  assert.equal(await site.enter("a"), "removed");
});

for (const byRoomToken of [true, false]) {
  onSite(`an invitation while offline, in a ${byRoomToken ? "subscription" : "connection"} token`, async site => {
    site.binds = byRoomToken ? [] : ["a"];
    const old = site.sign("a");
    site.push.subscribe("a", { token: byRoomToken ? () => old : undefined });
    await site.clock.pass(1000);
    site.cut();
    await site.remove("a");
    assert.equal(await site.enter("a", byRoomToken ? () => site.sign("a") : undefined), "live");
  });
}

onSite("a removal while offline stays without a new subscription", async site => {
  const gaps: string[] = [];
  site.binds = ["a"];
  site.push.subscribe("a", { onGap: gap => gaps.push(gap.reason) });
  await site.clock.pass(1000);
  site.cut();
  await site.remove("a");
  await site.clock.pass(60_000);
  assert.deepEqual(gaps, ["removed"]);
});

onSite("refused rooms cause few requests for connection tokens", async site => {
  for (let n = 0; n < 30; n++) site.push.subscribe(`room:${n}`, { token: () => "forged" });
  await site.clock.pass(60_000);
  assert.ok(site.calls <= (site.hasWebSocket ? 1 : 10), `${site.calls} requests`);
});

onSite("a request that is too large gets a new token", async site => {
  site.refusal = () => Response.json({ code: "head_too_large", error: "no" }, { status: 431 });
  site.cut();
  await site.clock.pass(20_000);
  assert.ok(site.calls > 1);
});

onSite("a proxy's refusal and a failed token function reach onError", async site => {
  site.refusal = () => new Response("<html>", { status: 413 });
  site.cut();
  await site.clock.pass(20_000);
  assert.deepEqual(new Set(site.errors), new Set(["refused"]));
  site.refusal = () => new Response("<html>", { status: 401 });
  site.fail(new Error("500"));
  await site.clock.pass(90_000);
  assert.ok(site.errors.includes("token"));
});
