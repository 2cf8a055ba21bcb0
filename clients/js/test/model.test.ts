// Drives both clients with random actions against a real node. Each stored message must be handled, still wait, or
// be covered by a gap, and must never reach another user. A view with history must not repeat a line. Clients log in
// with tokens or cookies, through a proxy that replaces the Host header. MODEL_SEEDS sets the number of seeds.
// MODEL_JS and MODEL_GO name another build of the library and of the Go agent.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { test, type TestContext } from "node:test";
import { needsNode, Pushd, sign, until, Wire } from "./pushd.js";
import { seeded } from "./world.js";

interface View { group: string; open: boolean; pos: string; owed: Set<string>; history?: boolean }
/** The user follows `feed`, so its messages must be handled even if its view reports a gap. */
interface User { name: string; pos: string; feed: View; views: View[]; owed: Set<string> }

const logins = ["token", "cookie", "refreshed cookie"];
const logMax = 2; // ordinary messages that the node buffers for a group

async function run(t: TestContext, node: Pushd, [program, ...args]: string[], prefix: string, seed: number): Promise<void> {
  const random = seeded(seed), pick = <T>(list: T[]): T => list[Math.floor(random() * list.length)]!;
  const wire = await Wire.start(t, node.clients), agent = spawn(program!, args, { stdio: ["pipe", "pipe", "inherit"] });
  t.after(() => agent.kill("SIGKILL"));
  // With the node's own address as Host, a cookie works only on a WebSocket.
  wire.host = args.some(arg => arg === "stream" || arg === "poll") ? "shop.example" : node.clients;
  const users = ["ann", "ben"].map((name): User => ({
    name: prefix + name, pos: "", owed: new Set(),
    feed: { group: `feed:${prefix}${name}`, open: false, pos: "", owed: new Set() },
    views: ["1", "2", "1:history"].map(n => ({ group: `room:${n}:${prefix}${name}`, open: false, pos: "", owed: new Set(), history: n === "1:history" })),
  }));
  const answers: string[] = [], leaked: string[] = [], repeated: string[] = [];
  let user = users[0]!, count = 0;
  createInterface({ input: agent.stdout }).on("line", line => {
    const event = JSON.parse(line) as { done?: string; handled?: string; user?: string; gap?: string; repeated?: boolean };
    if (event.done !== undefined) answers.push(event.done);
    if (event.user && event.user !== user.name) leaked.push(line);
    if (event.repeated) repeated.push(line);
    for (const { owed } of [user, user.feed, ...user.views]) owed.delete(event.handled ?? "");
    user.views.find(view => view.group === event.gap)?.owed.clear();
  });

  const tokenOf = ({ name }: User, seconds = 3600): string => sign(name, seconds, { binds: ["room:*"] });
  async function ask(op: string, more: object = {}): Promise<string> {
    agent.stdin.write(JSON.stringify({ op, ...more }) + "\n");
    await until(`the response to ${op}`, () => answers.length);
    return answers.shift()!;
  }
  async function send(to: User | View): Promise<void> {
    const id = `${prefix}${++count}`;
    to.owed.add(id);
    const target = "group" in to ? { group: to.group } : { user: to.name };
    assert.equal((await node.api("POST", "send", { ...target, class: "stored", id, data: 0 }))["stored"], 1);
  }
  async function sendOrdinary({ group, owed }: View): Promise<void> {
    const id = `${prefix}${++count}`;
    owed.add(id);
    await node.api("POST", "send", { group, id, data: 0 });
  }
  async function toggle(view: View): Promise<void> {
    if (view.open) view.pos = await ask("close", view) || view.pos;
    else await ask("subscribe", view);
    view.open = !view.open;
  }
  async function stop(): Promise<void> {
    user.pos = await ask("stop");
    for (const view of [user.feed, ...user.views]) if (view.open) await toggle(view);
  }
  async function open(next: User, handler = random() < 0.6, more: object = {}): Promise<void> {
    user = next;
    const options = { token: tokenOf(user), login: pick(logins), pos: pick([user.pos, ""]), handler, concurrent: random() < 0.5 };
    await ask("open", { url: `http://${wire.address}/connect`, ...options, ...more });
  }
  /** Opens every view of every user, and waits until each has all its messages or a gap. */
  async function visitAll(): Promise<void> {
    for (const each of users) {
      await open(each);
      for (const view of user.views) {
        await toggle(view);
        await until("a position", () => ask("position", view));
        await send(view);
        await until(`a gap or the messages ${[...view.owed].join()}`, () => !view.owed.size);
      }
      await stop();
    }
  }
  const publish = (): Promise<void> => send(pick([...users, ...users.map(each => each.feed), ...user.views]));
  const toggleAny = (): Promise<void> => toggle(pick([user.feed, ...user.views]));
  async function reload(): Promise<void> {
    await stop();
    await open(user);
  }
  async function sleep(): Promise<void> {
    agent.kill("SIGSTOP");
    await publish();
    wire.cut();
    await publish();
    agent.kill("SIGCONT");
  }
  /** Breaks the connection and a page's next two attempts, after which it tries a request. */
  function outage(): void {
    wire.failures = program === process.execPath ? 2 : 0;
    wire.cut();
  }
  /** Checks that one connection outlasts its first token and an outage. */
  async function outlast(login: string): Promise<void> {
    const closed = Date.now() + 3000; // the node rounds the expiry up, and acts on it with a heartbeat
    await open(user, true, { login, first: tokenOf(user, 1) });
    await until("the end of the first token", () => Date.now() > closed);
    for (const disturb of [() => undefined, outage]) {
      disturb();
      await send(user);
      await until(`the messages ${[...user.owed].join()} with a ${login}`, () => !user.owed.size);
    }
    await stop();
  }
  /** Makes a view with history miss more ordinary messages than the node buffers. */
  async function overrun(): Promise<void> {
    const view = user.views.find(each => each.history)!;
    await open(user);
    await toggle(view);
    await send(view);
    await until("the line and a group position", async () => !view.owed.size && /^\w+~(?!history)/.test(await ask("position", view)));
    agent.kill("SIGSTOP");
    wire.cut();
    await send(view);
    for (let n = 0; n <= logMax; n++) await sendOrdinary(view);
    agent.kill("SIGCONT");
    await until(`a gap or the messages ${[...view.owed].join()}`, () => !view.owed.size);
    await stop();
  }
  async function changeUser(): Promise<void> {
    const other = users.find(each => each !== user)!;
    await ask("subscribe", { group: "room:lobby" }); // the connection has its first token now
    await ask("token", { token: tokenOf(other) });
    await ask("subscribe", { group: "forbidden" }); // the refusal makes the client fetch the other token
    await send(other);
    await stop();
    await open(other);
  }
  /** Waits until the connection's handler has all messages of the followed group. */
  async function readFeed(each: User): Promise<void> {
    await open(each, true);
    await send(each.feed);
    await until(`the followed messages ${[...each.feed.owed].join()}`, () => !each.feed.owed.size);
    await stop();
  }
  /** Closes the view of the followed group, and handles a later message of another group. */
  async function passFeed(): Promise<void> {
    const view = pick(user.views.filter(each => !each.history));
    await open(user, false);
    for (const each of [view, user.feed, user.feed]) await toggle(each);
    await ask("subscribe", { group: "room:lobby" }); // the node has the unbind now
    await send(user.feed);
    await send(view);
    await until("the later message", () => !view.owed.size);
    await stop();
  }

  for (const each of users) {
    await node.api("PUT", `users/${each.name}/groups/${each.feed.group}`);
    await readFeed(each);
  }
  await outlast(logins[seed % logins.length]!);
  await overrun();
  await passFeed();
  await open(user, true);
  await ask("hang");
  await send(user);
  await changeUser();
  await stop();
  await visitAll();
  await open(user);
  const actions: (() => unknown)[] = [publish, publish, publish, publish, toggleAny, toggleAny, toggleAny, reload, sleep, outage, changeUser, () => ask(pick(["fail", "hang"]))];
  for (let step = 0; step < 40; step++) await pick(actions)();
  await stop();
  assert.deepEqual(leaked, [], "messages of another user");
  await visitAll();
  assert.deepEqual(repeated, [], "lines that a view with history got twice");
  for (const { name, owed } of users) {
    const waiting = (await node.api("GET", `users/${name}/messages`))["messages"] as { id: string }[] | undefined;
    assert.deepEqual([...owed].filter(id => !waiting?.some(m => m.id === id)), [], "acknowledged, but not handled");
  }
  for (const each of users) await readFeed(each);
}

test("the model", { ...needsNode, concurrency: 6 }, async t => {
  const built = resolve("build/agent");
  if (!process.env["MODEL_GO"]) execFileSync("go", ["build", "-o", built, "./client/integration/testdata/agent"], { cwd: "../.." });
  const js = [process.execPath, "build/test/agent.js"];
  const agents = { js, stream: [...js, "stream"], poll: [...js, "poll"], go: [process.env["MODEL_GO"] ?? built] };
  const node = await Pushd.start(t, "--inbox", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--knob", "inbox.tries_max=100",
    "--knob", "groups.history=room:1:*", "--knob", `replay.group_messages_max=${logMax}`,
    "--auth-jwt-cookie", "push", "--cors-allow-origins", "https://shop.example", "--auth-jwt-leeway", "0s",
    "--knob", "heartbeat.ws.interval=1s", "--knob", "heartbeat.stream.interval=1s");
  const seeds = Array.from({ length: Number(process.env["MODEL_SEEDS"] ?? 3) }, (_, i) => i + 1);
  await Promise.all(seeds.flatMap(seed => Object.entries(agents).map(([name, command]) =>
    t.test(`${name}, seed ${seed}`, each => run(each, node, command, `${name}${seed}-`, seed)))));
});
