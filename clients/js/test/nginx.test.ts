// A page with a cookie, in a real browser behind examples/nginx.conf.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { test, type TestContext } from "node:test";
import { needsBrowser, openBrowser } from "./chromium.js";
import { freeAddress, needsNode, Pushd, sign, until } from "./pushd.js";

const nginx = [resolve("../../.tools/servers/usr/sbin/nginx"), "/usr/sbin/nginx"].find(existsSync);
const needsNginx = nginx ? {} : { skip: "no nginx: make deps" };

const lifetime = 5; // seconds; the client backs off after a shorter connection

// One connection has the library refresh the cookie. The others rely on that cookie, and one of them has no WebSocket.
const page = `<!doctype html><link rel="icon" href="data:,">
<script type="module">
  import { connect } from "/index.js";
  const open = (name, options) => connect("/connect", { ...options, onMessage: m => tell(name, m.data), onState: state => tell(name, state) });
  await fetch("/login");
  open("refreshing", { refreshCookie: signal => fetch("/login", { signal }) });
  open("socket", {});
  open("stream", { WebSocket: false });
</script>`;

const fallbackPage = `<!doctype html><link rel="icon" href="data:,">
<script type="module">
  import { connect } from "/index.js";
  await fetch("/login");
  connect("/connect", { WebSocket: false, onMessage: m => tell(m.data), onState: tell });
</script>`;

/** Runs nginx with the example, in which it replaces some texts. */
function startNginx(t: TestContext, replacements: Record<string, string>): void {
  const dir = mkdtempSync(join(tmpdir(), "nginx-"));
  execFileSync("openssl", ["req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=shop.example", "-keyout", "shop.key", "-out", "shop.pem"],
    { cwd: dir, stdio: "ignore" });
  let example = readFileSync("../../examples/nginx.conf", "utf8");
  for (const [old, text] of Object.entries({ ...replacements, "/etc/nginx": dir })) {
    assert.ok(example.includes(old), old);
    example = example.replaceAll(old, text);
  }
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(name => `${name}_temp_path ${dir};`).join("");
  writeFileSync(join(dir, "nginx.conf"), `daemon off; master_process off; pid ${dir}/pid; events {} http { access_log off; ${paths}\n${example}}`);
  const program = spawn(nginx!, ["-p", dir, "-e", join(dir, "log"), "-c", "nginx.conf"], { stdio: ["ignore", "ignore", "inherit"] });
  const ended = once(program, "close");
  t.after(async () => {
    program.kill();
    await ended;
    rmSync(dir, { recursive: true });
  });
}

/** Runs the application, a node and nginx, and returns them with a browser. */
async function startSite(t: TestContext, html: string, tokenSeconds: number) {
  const site = createServer((request, response) => {
    if (request.url === "/login") response.setHeader("set-cookie", `push=${sign("ann", tokenSeconds)}; HttpOnly; Secure; SameSite=Strict`);
    const script = request.url === "/index.js";
    response.writeHead(200, { "content-type": script ? "text/javascript" : "text/html", "cache-control": "no-store" });
    response.end(script ? readFileSync("dist/index.js") : html);
  });
  await once(site.listen(0, "127.0.0.1"), "listening");
  t.after(() => { site.close(); site.closeAllConnections(); });
  const [front, listen] = await Promise.all([freeAddress(), freeAddress()]), origin = `https://${front}`;
  const node = await Pushd.start(t, "--listen", listen, "--inbox", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--auth-jwt-leeway", "0s",
    "--auth-jwt-cookie", "push", "--cors-allow-origins", origin, "--knob", "heartbeat.ws.interval=1s", "--knob", "heartbeat.stream.interval=1s");
  startNginx(t, { "listen 443": `listen ${front}`, "127.0.0.1:7400": listen, "127.0.0.1:3000": `127.0.0.1:${(site.address() as AddressInfo).port}` });
  const browser = await openBrowser({ acceptInsecureCerts: true });
  t.after(() => browser.close());
  return { origin, node, browser };
}

const needsAll = { ...needsNode, ...needsBrowser, ...needsNginx };

test("the site still loads while seven tabs use the HTTP fallback", needsAll, async t => {
  const { origin, node, browser } = await startSite(t, fallbackPage, 600);
  const tabs: unknown[][] = [];
  for (let n = 1; n <= 7; n++) { // a browser opens six HTTP/1.1 connections to a site
    const tab = await browser.newPage(), told: unknown[] = [];
    tabs.push(told);
    await tab.exposeFunction("tell", (what: unknown) => { told.push(what); });
    if (n === 1) await until("the page", () => tab.goto(origin).catch(() => undefined));
    else await tab.goto(origin);
    await until(`tab ${n} is connected`, () => told.includes("open"));
  }
  await node.api("POST", "send", { user: "ann", data: "hello" });
  await until("the message in every tab", () => tabs.every(told => told.includes("hello")));
});

test("a cookie page behind nginx outlasts three tokens and a restart of the node", needsAll, async t => {
  const { origin, node, browser } = await startSite(t, page, lifetime);
  const tab = await browser.newPage(), told: Record<string, unknown[]> = { refreshing: [], socket: [], stream: [] };
  await tab.exposeFunction("tell", (name: string, what: unknown) => { told[name]!.push(what); });
  await until("the page", () => tab.goto(origin).catch(() => undefined));

  const everywhere = (what: string, done: (events: unknown[]) => boolean): Promise<void> => until(what, () => {
    for (const [name, events] of Object.entries(told)) assert.ok(!events.includes("closed"), `${name}: ${events.join()}`);
    return Object.values(told).every(done);
  });
  const sent: number[] = [];
  async function deliver(): Promise<void> {
    const data = sent.length;
    sent.push(data);
    await node.api("POST", "send", { user: "ann", class: "stored", data });
    await everywhere(`message ${data}`, events => events.includes(data));
  }
  for (let connections = 1; connections <= 4; connections++) {
    await everywhere(`connection ${connections}`, events => events.filter(event => event === "open").length >= connections);
    await deliver();
  }
  await node.restart();
  await deliver();
  for (const events of Object.values(told)) assert.deepEqual(events.filter(event => typeof event === "number"), sent);
});
