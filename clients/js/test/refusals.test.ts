// Every way in which a client can be turned away, as a condition that passes. The Go library runs the same table.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { connect } from "../src/rooms.js";
import { Clock, seeded, settle, Socket } from "./world.js";

interface Condition { stage: string; code: string; status: number; close: number; ends: boolean }

const conditions = readFileSync("../../client/testdata/refusals.txt", "utf8").trimEnd().split("\n").filter(row => !row.startsWith("#")).map((row): Condition => {
  const [stage, code, status, close, outcome] = row.split(/ +/) as [string, string, string, string, string];
  return { stage, code, status: Number(status), close: Number(close), ends: outcome === "ends" };
});

const gpos = "0123456789abcdef";
const tokenOf = (group: string): string => group + ".".repeat(300);

/** The node's end of a connection. */
interface Line { say(frame: object): void; end(code: number): void }

/** Serves private rooms, except while its condition holds. A proxy in front of it limits the URL. */
class Node {
  condition?: Condition;
  line?: Line;
  readonly joined = new Set<string>();

  /** Returns the code of a refusal. */
  join(group: string, token: unknown): string | undefined {
    if (this.condition?.stage === "group") return this.condition.code;
    if (token !== tokenOf(group)) return "bad_field"; // final, so that a lost token fails the test
    this.joined.add(group);
    return undefined;
  }

  greet(line: Line, query: URLSearchParams): void {
    this.line = line;
    this.joined.clear();
    const tokens = new Map(query.getAll("subscription_token").map(value => value.split("@") as [string, string]));
    const refused: Record<string, number[]> = {};
    const subscribed = query.getAll("subscribe").map((value, index) => {
      const group = value.split("@")[0]!, code = this.join(group, tokens.get(group));
      if (code) (refused[code] ??= []).push(index);
      return code ? 0 : 1;
    });
    line.say({ type: "hello", ping_ms: 1e9, ...subscribed.length && { subscribed, refused } });
    for (const group of this.joined) line.say({ type: "position", group, gpos });
    if (subscribed.includes(0)) line.say({ type: "error", code: "group", message: "no" });
    if (this.condition?.stage === "close") line.end(this.condition.close);
  }

  accept(socket: Socket): void {
    const { condition } = this;
    if (socket.url.length > 8192 || condition?.stage === "proxy") {
      socket.end();
      return;
    }
    socket.open();
    if (condition?.stage === "login") {
      socket.say({ type: "error", code: condition.code, message: "no" });
      socket.end(condition.close);
      return;
    }
    socket.send = text => {
      const { type, ref, group, token } = JSON.parse(text) as { type: string; ref?: number; group: string; token?: string };
      const code = type === "bind" ? this.join(group, token) : undefined;
      queueMicrotask(() => { socket.say(code ? { type: "error", ref, code, message: "no" } : { type: "ok", ref }, ...type === "bind" && !code ? [{ type: "position", group, gpos }] : []); });
    };
    this.greet(socket, socket.query);
  }

  respond(url: string, init?: RequestInit): Response {
    const { condition } = this;
    if (init?.keepalive) return new Response(); // a report
    if (url.length > 8192) return new Response("<html>", { status: 414 });
    if (condition?.stage === "proxy") return new Response("<html>", { status: condition.status });
    if (condition?.stage === "login") return Response.json({ code: condition.code, error: "no" }, { status: condition.status });
    return new Response(new ReadableStream({
      start: body => {
        const say = (frame: object): void => { body.enqueue(Buffer.from(JSON.stringify(frame) + "\n")); };
        this.greet({ say, end(code) { say({ type: "close", code, reason: "word" }); } }, new URLSearchParams(`${url.split("?")[1]}&${init?.body as string | undefined ?? ""}`));
      },
    }));
  }
}

/** Runs a condition while the page loads, and again when it is in its rooms. */
async function run(condition: Condition, rooms: number, hasWebSocket: boolean): Promise<void> {
  const clock = new Clock(), node = new Node();
  clock.grain = 50;
  Math.random = seeded(rooms);
  let tokens = 0, messages = 0, reports = 0;
  const gaps = new Set<string>();
  class Accepted extends Socket {
    constructor(url: string, protocols: string[]) {
      super(url, protocols);
      setTimeout(() => { node.accept(this); }, 1);
    }
  }
  const push = connect("https://push.example/connect", {
    WebSocket: hasWebSocket ? Accepted : undefined,
    fetch: (url, init) => Promise.resolve(node.respond(url as string, init)),
    token: () => `t${++tokens}`,
    onError() { reports++; },
    onState(_, why) { if (why) reports++; },
  });
  const ready = Promise.allSettled(Array.from({ length: rooms }, (_, n) => push.subscribe(`room:${n}`, {
    token: () => tokenOf(`room:${n}`),
    onMessage() { messages++; },
    onGap: gap => gaps.add(gap.reason),
  }).ready));
  try {
    for (let round = 0; round < 2; round++) {
      messages = reports = 0;
      node.condition = condition;
      node.line?.end(1006);
      await clock.pass(3000);
      node.condition = undefined;
      await clock.pass(90_000);
      assert.equal(push.state, condition.ends ? "closed" : "open");
      if (condition.ends) return;
      for (const group of node.joined) node.line?.say({ group, gpos, data: 0 });
      await settle();
      assert.equal(messages, rooms);
      assert.ok(reports, "the condition was not reported");
    }
    assert.ok((await ready).every(({ status }) => status === "fulfilled"));
    assert.deepEqual([...gaps], condition.stage === "group" ? ["groups"] : []);
  } finally {
    push.close();
    clock.restore();
  }
}

Reflect.deleteProperty(globalThis, "WebSocket");
assert.ok(conditions.length);
for (const condition of conditions) {
  test(`${condition.stage} ${condition.code} ${condition.status || condition.close || ""}`, async () => {
    for (const rooms of [1, 200]) for (const hasWebSocket of [true, false]) await run(condition, rooms, hasWebSocket);
  });
}
