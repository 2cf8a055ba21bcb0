// The chat example in a real browser, on three nodes of which one is killed.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import type { Page } from "puppeteer-core";
import { needsBrowser, openBrowser } from "./chromium.js";
import { freeAddress, needsNode, Pushd, secret, until, Wire } from "./pushd.js";

const root = join(process.cwd(), "../..");

/** Each node has a replica of the store. The first one also runs the keeper. */
async function startFleet(t: TestContext): Promise<[Pushd, Pushd, Pushd]> {
  const [keeper, raft] = await Promise.all([freeAddress(), freeAddress()]);
  const start = async (name: string, ...more: string[]): Promise<Pushd> => Pushd.start(t, "--node-name", name, "--fleet", await freeAddress(), "--fleet-replica", await freeAddress(),
    "--inbox", "3", "--loops", "1", "--presence-groups", "room:*", "--knob", "groups.history=room:*", "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", ...more);
  const nodes = await Promise.all([start("a", "--keeper-api", keeper, "--keeper-raft", raft), start("b", "--keeper", keeper), start("c", "--keeper", keeper)]);
  for (const node of nodes) await until("the store", async () => (await node.api("POST", "send", { user: "nobody", class: "stored", data: 0 }))["stored"]);
  return nodes;
}

/** Runs the example's back end, and returns the address of its page. */
async function startSite(t: TestContext, nodes: Pushd[], clients: Wire): Promise<string> {
  const dir = mkdtempSync(join(tmpdir(), "chat-"));
  writeFileSync(join(dir, "secret"), secret);
  execFileSync("go", ["build", "-o", join(dir, "chat"), "./examples/chat"], { cwd: root });
  const backEnd = spawn(join(dir, "chat"), ["-listen", "127.0.0.1:0", "-node", nodes.map(node => `http://${node.private}`).join(),
    "-clients", `http://${clients.address}`, "-secret-file", join(dir, "secret"), "-pace", "300ms"], { cwd: root });
  t.after(() => {
    backEnd.kill();
    rmSync(dir, { recursive: true });
  });
  let said = "";
  backEnd.stderr.on("data", text => { said += String(text); });
  await until("the page is served", () => said.includes("user="));
  return /http:[^?]*/.exec(said)![0];
}

const texts = async (tab: Page, selector: string): Promise<string[]> => await tab.evaluate(`[...document.querySelectorAll("${selector}")].map(line => line.textContent)`) as string[];
const answerTo = (question: string): string => `Assistant: You asked: ${question} I am only an example, so I know no answer. But reload the page while I write, and you will miss no word.`;

test("every page of the chat ends with the same lines", { ...needsNode, ...needsBrowser }, async t => {
  const [a, b, c] = await startFleet(t);
  const balancer = await Wire.start(t, b.clients), site = await startSite(t, [b, c, a], balancer), browser = await openBrowser();
  t.after(() => browser.close());
  const lines: string[] = [];
  for (let i = 0; i < 70; i++) {
    assert.ok((await fetch(`${site}rooms/lobby?user=ann`, { method: "POST", body: `line ${i}` })).ok);
    lines.push(`Ann Archer: line ${i}`);
  }
  const shows = async (tab: Page, want: string[]): Promise<void> => {
    const got = (): Promise<string[]> => texts(tab, "li:not(.open)");
    await until("the lines", async () => String(await got()) === String(want)).catch(async () => { assert.deepEqual(await got(), want); });
  };
  const open = async (user: string, node: Pushd): Promise<Page> => {
    balancer.to = node.clients;
    const tab = await browser.newPage();
    await tab.goto(`${site}?user=${user}`);
    await shows(tab, lines.slice(-30));
    return tab;
  };
  const scrollBack = async (tab: Page): Promise<void> => {
    await until("the oldest line", () => tab.evaluate("older.onclick().then(() => older.hidden)"));
    await shows(tab, lines);
  };
  const say = (tab: Page, text: string): Promise<unknown> => tab.evaluate(`document.forms[0].text.value = ${JSON.stringify(text)}; document.forms[0].requestSubmit()`);
  const ann = await open("ann", b), bob = await open("bob", c), cy = await open("cy", a);
  await scrollBack(ann);

  /** Ann clicks a button of her line. Without a new text, she deletes it. */
  const change = async (number: number, text?: string): Promise<void> => {
    const at = lines.indexOf(`Ann Archer: line ${number}`);
    await ann.evaluate(`prompt = () => ${JSON.stringify(text)}; said.children[${at}].querySelector("[value=${text ? "Edit" : "Delete"}]").click()`);
    lines.splice(at, 1, ...text ? [`Ann Archer: ${text} (edited)`] : []);
    await shows(ann, lines);
  };
  await change(65, "corrected");
  await change(3, "corrected before the others have scrolled back");
  await change(66);
  await change(4);
  await shows(bob, lines.slice(-29));

  const writes = (tab: Page, start: string): Promise<void> => until(`an open answer with "${start}"`, async () => (await texts(tab, "li.open"))[0]?.startsWith(`Assistant: You asked: ${start}`));
  await say(cy, "@assistant Why?");
  await writes(bob, "Why? I am");
  balancer.to = c.clients;
  await bob.reload();
  await writes(bob, "Why? I am");
  lines.push("cy: @assistant Why?", answerTo("Why?"));
  await shows(ann, lines);

  await say(cy, "@assistant How?");
  await writes(ann, "How? I am");
  await b.stop("SIGKILL"); // which has Ann's connection, and takes the back end's requests
  lines.push("cy: @assistant How?", answerTo("How?"));
  await shows(ann, lines);
  await change(67, "corrected after the crash");
  await change(68);

  for (const tab of [ann, bob, cy, await open("late", c)]) {
    await scrollBack(tab);
    assert.deepEqual(await texts(tab, "li.open"), []);
  }
});
