// The programs in /examples, in a real browser, while all goes wrong that may.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import type { Page } from "puppeteer-core";
import { needsBrowser, openBrowser } from "./chromium.js";
import { needsNode, Pushd, until, Wire } from "./pushd.js";

const examples = join(process.cwd(), "../../examples");

/** An example between a browser and a node. */
class Shop {
  constructor(readonly site: string, readonly troubles: Record<string, (meanwhile: () => Promise<unknown>) => Promise<unknown>>, readonly open: (user: string) => Promise<Page>) {}

  /** @param command what starts the example, given the addresses of the node and the file with its secret */
  static async start(t: TestContext, command: (api: string, clients: string, secret: string, dir: string) => [string, string[], NodeJS.ProcessEnv?]): Promise<Shop> {
    const dir = mkdtempSync(join(tmpdir(), "example-")), secret = join(dir, "secret");
    writeFileSync(secret, "a secret of the examples, long enough");
    const start = (): Promise<Pushd> => Pushd.start(t, "--inbox", "1", "--presence-groups", "room:*", "--knob", "groups.history=room:*", "--state-dir", dir, "--auth", "jwt", "--auth-jwt-hs256-secret-file", secret, "--auth-jwt-leeway", "0s", "--knob", "heartbeat.ws.interval=1s");
    let node = await start();
    const clients = await Wire.start(t, node.clients), api = await Wire.start(t, node.private);
    const [program, args, env] = command(`http://${api.address}`, `http://${clients.address}`, secret, dir);
    const backEnd = spawn(program, args, { cwd: join(examples, ".."), env: { ...process.env, ...env }, stdio: ["ignore", "pipe", "pipe"] });
    let said = "";
    for (const output of [backEnd.stdout, backEnd.stderr]) output.on("data", text => { said += String(text); });
    const browser = await openBrowser();
    t.after(async () => {
      backEnd.kill();
      await browser.close();
      await node.stop(); // the hook of a restarted node runs after this one
      rmSync(dir, { recursive: true, force: true });
    });
    await until("the page is served", () => {
      assert.equal(backEnd.exitCode, null, said);
      return /http:.*user=/.test(said);
    });
    const site = /http:[^?]*/.exec(said)![0];
    const lid = async (state: "frozen" | "active"): Promise<void> => {
      for (const tab of await browser.pages()) await (await tab.createCDPSession()).send("Page.setWebLifecycleState", { state });
    };
    return new Shop(site, {
      cut: meanwhile => { clients.cut(); return meanwhile(); },
      expiry: meanwhile => passed(2500).then(meanwhile),
      upgrade: meanwhile => Promise.all([node.upgrade(), meanwhile()]),
      async drain(meanwhile) {
        const { of } = await node.api("POST", "drain", {});
        await until("all were asked to leave", async () => Number((await node.api("GET", "drain"))["asked"]) >= Number(of ?? 1));
        await meanwhile();
        await node.api("DELETE", "drain");
      },
      async sleep(meanwhile) { // the page finds a line that says it is open
        clients.mute();
        await meanwhile();
        await lid("frozen");
        await passed(2500);
        await lid("active");
      },
      async restart(meanwhile) {
        await node.stop();
        const done = meanwhile();
        node = await start();
        clients.to = node.clients;
        api.to = node.private;
        await done;
      },
    }, async user => {
      const tab = await browser.newPage();
      await tab.goto(`${site}?user=${user}`);
      await until(`${user} is connected`, async () => await tab.evaluate("state.textContent") === "open");
      return tab;
    });
  }
}

const shown = (tab: Page): Promise<unknown> => tab.evaluate("[...document.querySelectorAll('li')].map(line => line.textContent).join()");
const passed = (ms: number): Promise<void> => new Promise(resolve => setTimeout(resolve, ms));

test("chat", { ...needsNode, ...needsBrowser }, async t => {
  const shop = await Shop.start(t, (api, clients, secret, dir) => {
    execFileSync("go", ["build", "-o", join(dir, "chat"), "./chat"], { cwd: examples });
    return [join(dir, "chat"), ["-listen", "127.0.0.1:0", "-node", api, "-clients", clients, "-secret-file", secret, "-token-life", "2s"]];
  });
  const tabs = [await shop.open("ann"), await shop.open("bob")];
  const say = (text: string): Promise<unknown> => fetch(`${shop.site}rooms/lobby?user=bob`, { method: "POST", body: text });
  const all = async (...lines: string[]): Promise<void> => {
    for (const tab of tabs) await until(lines.join(), async () => await shown(tab) === lines.join());
  };
  const has = (tab: Page, id: string, text: string): Promise<void> => until(text, async () => await tab.evaluate(`${id}.textContent`) === text);
  for (const tab of tabs) await has(tab, "online", "Ann Archer, Bob Baker");
  await until("bob sees ann type", async () => {
    await tabs[0]!.evaluate("document.querySelector('form').oninput()");
    return await tabs[1]!.evaluate("typing.textContent") === "Ann Archer is typing";
  });
  await tabs[0]!.type("input", "one\n");
  const lines = ["Ann Archer: one"];
  await all(...lines);
  for (const [name, trouble] of Object.entries(shop.troubles)) {
    await trouble(() => say(name));
    lines.push(`Bob Baker: ${name}`);
    await all(...lines);
  }
  tabs.push(await shop.open("late"));
  await all(...lines);
  for (const tab of tabs) await has(tab, "online", "Ann Archer, Bob Baker, late");
  await has(await shop.open("cy#staff"), "online", "this room is private");
  await has(await shop.open("ann#staff"), "online", "Ann Archer");
});

test("orders", { ...needsNode, ...needsBrowser }, async t => {
  const shop = await Shop.start(t, (api, clients, secret) =>
    [process.execPath, ["examples/orders/server.mjs"], { PORT: "0", NODE: api, CLIENTS: clients, SECRET_FILE: secret, TOKEN_SECONDS: "2", PACE_MS: "200" }]);
  const ann = await shop.open("ann"), staff = await shop.open("staff"), bob = await shop.open("bob");
  const order = (): Promise<unknown> => ann.evaluate("document.querySelector('button').click()");
  const sent = async (count: number): Promise<void> => {
    const want = Array<string>(count).fill("ann: sent").join();
    for (const tab of [ann, staff]) await until(want, async () => await shown(tab) === want);
  };
  await order();
  await sent(1);
  for (const [i, trouble] of Object.values(shop.troubles).entries()) {
    await trouble(order);
    await sent(2 + i);
  }
  assert.equal(await shown(bob), "");
});

test("the page of docs/start.md shows messages, and survives a restart", { ...needsNode, ...needsBrowser }, async t => {
  let node = await Pushd.start(t);
  const wire = await Wire.start(t, node.clients), browser = await openBrowser();
  const page = /```html\n(.*?)```/s.exec(readFileSync("../../docs/start.md", "utf8"))![1]!.replace("127.0.0.1:7400", wire.address);
  const site = createServer(({ url }, answer) => {
    if (url === "/pushfleet.js") answer.setHeader("content-type", "text/javascript").end(readFileSync("dist/index.js"));
    else answer.end(page);
  }).listen(0, "127.0.0.1");
  t.after(async () => { await browser.close(); site.close(); });
  const tab = await browser.newPage();
  await tab.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`);
  for (const data of ["hello", "again"]) {
    await until("it is there", async () => (await node.api("POST", "send", { user: "alice", data }))["delivered"]);
    await until(data, async () => String(await shown(tab)).endsWith(data));
    await node.stop();
    node = await Pushd.start(t);
    wire.to = node.clients;
  }
});
