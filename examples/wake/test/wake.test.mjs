// Runs the example between a real node (the program in PUSHD) and a local stand-in for the push services.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Webhook } from "standardwebhooks";
import { startStandIn } from "./stand-in.mjs";

test("an unacknowledged message wakes the user's devices", { timeout: 120_000 }, async t => {
  const dir = mkdtempSync(join(tmpdir(), "wake-"));
  const running = new Set();
  t.after(async () => {
    await Promise.all([...running].map(kill));
    rmSync(dir, { recursive: true });
  });

  async function kill(child) {
    running.delete(child);
    if (child.kill("SIGKILL")) await once(child, "exit");
  }

  async function until(condition) {
    while (!await condition()) {
      for (const child of running) assert.equal(child.exitCode, null, child.log);
      await setTimeout(20, null, { signal: t.signal });
    }
  }

  /** Starts a program without this process's environment, and waits until it prints its address. */
  async function start(program, args, env, address) {
    const child = Object.assign(spawn(program, args, { cwd: dir, env: { HOME: dir, ...env } }), { log: "" });
    running.add(child);
    for (const stream of [child.stdout, child.stderr]) stream.on("data", text => { child.log += text; });
    await until(() => address.test(child.log));
    return Object.assign(child, { url: `http://${child.log.match(address)[1]}` });
  }

  const statuses = { ok: 200, gone: 410, busy: 503, bad: 400, moved: 200, removed: 200 };
  const standIn = await startStandIn(device => statuses[device.split("-")[1]]);
  const secret = `whsec_${randomBytes(32).toString("base64")}`;
  writeFileSync(join(dir, "events-secret"), secret);
  writeFileSync(join(dir, "vapid.json"), JSON.stringify(standIn.vapid));
  writeFileSync(join(dir, "fcm.json"), JSON.stringify(standIn.account));
  writeFileSync(join(dir, "pushd.toml"), "");
  const state = () => JSON.parse(readFileSync(join(dir, "state.json"), "utf8"));
  const here = name => fileURLToPath(new URL(name, import.meta.url));
  const startExample = () => start(process.execPath, ["--import", here("confine.mjs"), here("../server.mjs")],
    { PORT: "0", PUSH_ORIGIN: standIn.origin, FCM_URL: standIn.origin, FCM_KEY_FILE: "fcm.json" }, /http:\/\/(.+)\/\?user/);
  let example = await startExample();
  const any = "127.0.0.1:0";
  const node = await start(process.env.PUSHD, ["--config", "pushd.toml", "--listen", any, "--private", any, "--keeper", "off", "--inbox", "1", "--state-dir", dir,
    "--admin-socket", join(dir, "admin.sock"), "--events-url", `${example.url}/events`, "--events-secret-file", "events-secret"], {}, /private=(\S+) /);

  const status = async (method, url, body, headers) => (await fetch(url, { method, headers, body: JSON.stringify(body) })).status;
  const devices = (method, user, device) => status(method, `${example.url}/devices?user=${user}`, device);
  const web = name => ({ service: "web", endpoint: `${standIn.origin}/web-${name}`, keys: standIn.keys });
  const fcm = name => ({ service: "fcm", token: `fcm-${name}` });
  for (const device of [web, fcm]) {
    for (const name of Object.keys(statuses)) assert.equal(await devices("PUT", "ann", device(name)), 200);
    assert.equal(await devices("PUT", "bob", device("moved")), 200);
    assert.equal(await devices("DELETE", "ann", device("removed")), 200);
  }
  assert.equal(await devices("PUT", "ann", { ...web("ok"), endpoint: node.url }), 400);
  assert.equal(await devices("PUT", "ann", { ...web("ok"), keys: {} }), 400);
  assert.equal(await status("POST", `${example.url}/events`, { data: { events: [] } }), 401);
  for (const path of ["/", "/worker.js", "/key"]) assert.equal(await status("GET", example.url + path), 200);

  const message = { user: "ann", id: "order-7", class: "stored", ack_timeout: "1s", data: { text: "Shipped" } };
  await until(async () => await status("POST", `${node.url}/v1/send`, message) === 200);
  await until(() => state().jobs.filter(job => job.done).length === 6 && state().jobs.every(job => job.tries > 0));
  assert.deepEqual(standIn.delivered.toSorted(), ["fcm-ok Shipped", "web-ok Shipped"]);
  assert.deepEqual(state().devices.map(d => d.address.split("-").pop()), ["ok", "busy", "bad", "moved", "ok", "busy", "bad", "moved"]);

  // Retries survive a crash, and a repeated event adds no notification.
  await kill(node);
  await kill(example);
  example = await startExample();
  const repeat = { data: { events: [{ type: "unacked", user: "ann", unacked: Number(state().jobs[0].note.tag) }] } };
  const now = new Date();
  const signature = new Webhook(secret).sign("again", now, JSON.stringify(repeat));
  const headers = { "webhook-id": "again", "webhook-timestamp": Math.floor(now / 1000), "webhook-signature": signature };
  assert.equal(await status("POST", `${example.url}/events`, repeat, headers), 200);
  statuses.busy = 200;
  await until(() => state().jobs.every(job => job.done));
  assert.deepEqual(standIn.delivered.toSorted(), ["fcm-busy Shipped", "fcm-ok Shipped", "web-busy Shipped", "web-ok Shipped"]);
});
