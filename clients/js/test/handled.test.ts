// Harms without an error, with the library and a real node that nobody has set up for them.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test, type TestContext } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { WebSocket } from "ws";
import { connect, type Connection, type Options } from "../src/index.js";
import { needsNode, Pushd, sign, until, Wire } from "./pushd.js";

const users = 60, victims = 20, flagMs = 60_000;

interface Incident { code: string; users: number; evidence: string }

/** A node with served users, and a back end that sends each user a message every 4 s. */
class Site {
  constructor(readonly t: TestContext, readonly node: Pushd) {}

  static async start(t: TestContext): Promise<Site> {
    const site = new Site(t, await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET"));
    const served = Array.from({ length: users - victims }, (_, i) => site.open(victims + i, "1"));
    await until("the users are connected", () => served.every(client => client.state === "open"));
    let next = 0;
    site.every(4000 / users, () => { site.node.api("POST", "send", { user: `u${next++ % users}`, data: 1 }).catch(() => undefined); });
    return site;
  }

  every(ms: number, f: () => void): void {
    const timer = setInterval(f, ms);
    this.t.after(() => { clearInterval(timer); });
  }

  open(user: number, version: string, options: Partial<Options> = {}, address = this.node.clients): Connection {
    const client = connect(`http://${address}/connect?client=web&version=${version}`,
      { WebSocket, token: () => sign(`u${user}`, 3600), onMessage: () => undefined, onError: () => undefined, ...options });
    this.t.after(() => { client.close(); });
    return client;
  }

  async pushctl(...args: string[]): Promise<string> {
    const { stdout } = await promisify(execFile)("../../bin/pushctl", ["--node", this.node.private, ...args]).catch((failed: unknown) => failed as { stdout: string });
    return stdout.replace(/\s+/g, " ");
  }

  /** Waits until an incident has about the right number of users, and returns the screen of pushctl status. */
  async expect(code: string): Promise<string> {
    const began = Date.now();
    for (let incidents: Incident[] = []; !incidents.some(i => i.code === code && Math.abs(i.users - victims) <= victims / 4);) {
      assert.ok(Date.now() - began < flagMs, JSON.stringify(incidents));
      await pause(500);
      incidents = ((await this.node.api("GET", "stats"))["impact"] as { incidents?: Incident[] } | undefined)?.incidents ?? [];
    }
    const screen = await this.pushctl("status");
    this.t.diagnostic(`after ${Math.round((Date.now() - began) / 1000)} s: ${screen}`);
    return screen;
  }
}

const eachVictim = <T>(f: (user: number) => T): T[] => Array.from({ length: victims }, (_, user) => f(user));

test("status sees what has not reached the application", { ...needsNode, concurrency: true }, async t => {
  const drill = (name: string, run: (site: Site) => Promise<void>): Promise<void> => t.test(name, async t => { await run(await Site.start(t)); });
  await Promise.all([
    drill("a handler takes 8 s", async site => {
      eachVictim(user => site.open(user, "2", { onMessage: () => pause(8000, undefined, { ref: false }) }));
      assert.match(await site.expect("handlers_slow"), /in common .* of the client web\/2, but 0 % .* next pushctl top --by handled .* receipts cover [1-9]\d* % of the messages/);
      assert.match(await site.pushctl("top", "--by", "handled"), /HANDLED.* handles its messages after/);
      assert.match(await site.pushctl("top", "--by", "handled", "--group-by", "client"), /MAX HANDLED web\/2/);
      assert.match(await site.pushctl("stats"), /handled after .* [1-9]\d* % have receipts/);
      assert.match(await site.pushctl("why", "u0", "--for", "1s", "--no-probe"), /handler is slow.* From publish to handled/);
      assert.match(await (await fetch(`http://${site.node.private}/metrics`)).text(), /pushd_impact_cause\{.*handlers are behind/);
    }),
    drill("a page makes a new client at each render", async site => {
      let clients: Connection[] = [];
      site.every(1500, () => {
        for (const client of clients) client.close();
        clients = eachVictim(user => site.open(user, "2", { token: () => pause(300, sign(`u${user}`, 3600)) }));
      });
      assert.match(await site.expect("clients_reconnecting"), /keeps creating new clients/);
    }),
    drill("an address is up and down for 6 s each", async site => {
      const wire = await Wire.start(site.t, site.node.clients);
      eachVictim(user => site.open(user, "1", {}, wire.address));
      site.every(6000, () => {
        wire.failures = wire.failures ? 0 : Infinity;
        if (wire.failures) wire.cut();
      });
      assert.match(await site.expect("clients_reconnecting"), /whether an address flaps/);
    }),
    drill("an address breaks its connections every 3 s", async site => {
      const wire = await Wire.start(site.t, site.node.clients);
      eachVictim(user => site.open(user, "1", {}, wire.address));
      site.every(3000, () => { wire.cut(); });
      await site.expect("clients_reconnecting");
    }),
    drill("a cache gives users the token of another user", async site => {
      eachVictim(user => site.open(users + user, "1", {
        reportUrl: "/report",
        fetch: (_, init) => fetch(`http://${site.node.private}/v1/reports?user=u${user}`, init),
      }));
      assert.match(await site.expect("client_misdirected"), /tokens belong to other users.* next pushctl top reports/);
      assert.match(await site.pushctl("top", "reports"), /USER .* pushctl user u\d/);
    }),
  ]);
});
