// Incidents that leave no evidence on the nodes, with the built package in a real browser.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test, type TestContext } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import type { Browser } from "puppeteer-core";
import { serverApi } from "../src/backend.js";
import { needsBrowser, openBrowser } from "./chromium.js";
import { needsNode, Pushd, sign, until } from "./pushd.js";

const users = 40, victims = 12, flagMs = 45_000;

/** Some clients in one tab. */
interface Crowd {
  first: number;
  count: number;
  version?: string;
  gateway?: string;
  slowToken?: boolean;
  policy?: string;
}

interface Incident { code: string; users: number; evidence: string }

const page = (crowd: Crowd, gateway: string): string => `<!doctype html><link rel="icon" href="data:,">
<script type="module">
  import { connect } from "/index.js";
  ${JSON.stringify(Array.from({ length: crowd.count }, (_, i) => sign(`u${crowd.first + i}`, 3600)))}.forEach((token, i) => {
    connect("http://${crowd.gateway ?? gateway}/connect?client=shop&version=${crowd.version ?? "1"}", {
      token: () => new Promise(resolve => setTimeout(resolve, ${crowd.slowToken ? `10_000 + 30_000 * (i + 1) / ${crowd.count}` : 0}, token)),
      reportUrl: "/report?user=u" + (${crowd.first} + i), // in place of a session cookie
      onMessage: ({ data }) => ${crowd.version === "2" ? "data.price.toFixed(2)" : "data"},
    });
  });
</script>`;

async function serve(t: TestContext, handler: RequestListener): Promise<string> {
  const server = createServer(handler);
  await new Promise<void>(resolve => server.listen(0, "127.0.0.1", resolve));
  t.after(() => { server.close(); server.closeAllConnections(); });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A node, and the application's site, which forwards reports and publishes twice a second. */
class Site {
  message = (): object => ({ data: { price: 1 } });

  constructor(readonly t: TestContext, readonly browser: Browser, readonly node: Pushd) {}

  static async start(t: TestContext, browser: Browser): Promise<Site> {
    const site = new Site(t, browser, await Pushd.start(t, "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET"));
    const timer = setInterval(() => { site.node.api("POST", "broadcast", site.message()).catch(() => undefined); }, 500);
    t.after(() => { clearInterval(timer); });
    await site.connect({ first: victims, count: users - victims });
    return site;
  }

  async open(crowd: Crowd): Promise<void> {
    const api = serverApi(`http://${this.node.private}`);
    const address = await serve(this.t, (request, response) => {
      const url = new URL(request.url!, "http://site"), script = url.pathname === "/index.js";
      if (url.pathname === "/report") {
        void text(request).then(body => api.report(url.searchParams.get("user")!, body)).then(() => response.end());
        return;
      }
      response.writeHead(200, { "content-type": script ? "text/javascript" : "text/html", ...crowd.policy && { "content-security-policy": crowd.policy } });
      response.end(script ? readFileSync("dist/index.js") : page(crowd, this.node.clients));
    });
    const tab = await this.browser.newPage();
    await tab.goto(`http://${address}/`);
  }

  async connect(crowd: Crowd): Promise<void> {
    await this.open(crowd);
    await until("the last client is connected", async () => await pause(200, (await this.node.api("GET", `users/u${crowd.first + crowd.count - 1}`))["online"]));
  }

  /** Waits until an incident has about the right number of users, and checks what pushctl status calls its cause. */
  async expect(count: number, code: string, cause: RegExp): Promise<void> {
    const began = Date.now();
    for (let incidents: Incident[] = []; !incidents.some(i => i.code === code) || !incidents.some(i => Math.abs(i.users - count) <= count / 4);) {
      assert.ok(Date.now() - began < flagMs, JSON.stringify(incidents));
      await pause(500);
      incidents = ((await this.node.api("GET", "stats"))["impact"] as { incidents?: Incident[] } | undefined)?.incidents ?? [];
    }
    const seconds = Math.round((Date.now() - began) / 1000);
    const { stdout } = await promisify(execFile)("../../bin/pushctl", ["--node", this.node.private, "status", "-o", "json"]).catch((failed: unknown) => failed as { stdout: string });
    const { impacts: [impact], service } = JSON.parse(stdout) as { impacts: [{ users: number; cause: string }]; service: { users: number; reporting: number } };
    assert.equal(service.reporting, service.users);
    assert.match(impact.cause, cause);
    this.t.diagnostic(`${code} after ${seconds} s, with ${impact.users} of ${count} users: ${impact.cause}`);
  }
}

test("status names the stage at which users are not served", { ...needsNode, ...needsBrowser, concurrency: true }, async t => {
  const browser = await openBrowser();
  t.after(() => browser.close());
  const drill = (name: string, run: (site: Site) => Promise<void>): Promise<void> => t.test(name, async t => { await run(await Site.start(t, browser)); });
  const hurt = { first: 0, count: victims };
  await Promise.all([
    drill("a new payload makes one release's handler throw", async site => {
      await site.connect({ ...hurt, version: "2" });
      site.message = () => ({ data: { price: "1.00" } });
      await site.expect(victims, "client_handler", /stage handler.* from shop\/2/);
    }),
    drill("the token service takes 10 to 40 s", async site => {
      await site.open({ ...hurt, slowToken: true });
      await site.expect(victims, "client_token", /stage token with the reason "timeout"/);
    }),
    drill("a Content-Security-Policy forbids the gateway", async site => {
      await site.open({ ...hurt, policy: "connect-src 'self'" });
      await site.expect(victims, "client_connect", /stage connect with the reason "csp"/);
    }),
    drill("an edge firewall refuses 30 %", async site => {
      const gateway = await serve(site.t, (_, response) => response.writeHead(403).end());
      await site.open({ ...hurt, gateway });
      await site.expect(victims, "client_connect", /stage connect/);
    }),
    drill("the back end publishes ever later, beyond the 5 minutes that are allowed", async site => {
      await site.connect(hurt);
      const began = Date.now();
      site.message = () => ({ data: { price: 1 }, event_time: began - 300_000 + (Date.now() - began) / 2 });
      await site.expect(users, "backend_late", /the back end is behind its events/);
    }),
  ]);
});
