// The package as npm makes it, tried from its tarball.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { needsNode, Pushd, until } from "./pushd.js";

const { name, version } = JSON.parse(readFileSync("package.json", "utf8")) as { name: string; version: string };
const tarball = join(process.cwd(), "../../dist", `${name}-${version}.tgz`);
const run = (cwd: string, program: string, ...args: string[]): string => execFileSync(program, args, { cwd, encoding: "utf8" });
const bin = (program: string): string => join(process.cwd(), "node_modules/.bin", program);

/** What an author writes, checked with the types of the package. */
const page = `
import { connect, type Message } from "pushfleet";
import { publisher } from "pushfleet/publish";
import { WebSocket } from "ws";

const show = (m: Message): void => { console.log(m.data); };
const push = connect("https://push.example/connect", { onMessage: show, WebSocket });
push.close();
await publisher("http://127.0.0.1:7401").flush();
console.log(push.state);
`;

test("the package", async t => {
  const dir = mkdtempSync(join(tmpdir(), "pushfleet-"));
  t.after(() => { rmSync(dir, { recursive: true }); });
  writeFileSync(join(dir, "package.json"), '{"type":"module"}');
  run(dir, "npm", "install", "--offline", "--silent", tarball);
  const installed = join(dir, "node_modules", name);

  await t.test("has at most 8.5 KB for a page", () => {
    const size = gzipSync(readFileSync(join(installed, "dist/index.js")), { level: 9 }).length;
    assert.ok(size <= 8.5 * 1024, `${size} bytes`);
  });
  await t.test("is in order for bundlers and for TypeScript", () => {
    run(installed, bin("publint"), "--strict");
    run(dir, bin("attw"), tarball);
  });
  await t.test("loads as CommonJS, also by a resolver that ignores exports", () => {
    const script = `for (const name of ["pushfleet", "./node_modules/pushfleet/"]) {
      console.log(typeof require(name).connect, typeof require(name.replace(/\\/?$/, "/publish")).publisher);
    }`;
    const flags = process.allowedNodeEnvironmentFlags.has("--experimental-require-module") ? ["--no-experimental-require-module"] : [];
    assert.equal(run(dir, "node", ...flags, "--input-type=commonjs", "-e", script), "function function\n".repeat(2));
  });
  await t.test("runs in Node, with types that need no browser's", () => {
    writeFileSync(join(dir, "page.ts"), page);
    run(dir, "ln", "-s", join(process.cwd(), "node_modules/ws"), join(process.cwd(), "node_modules/@types"), "node_modules/");
    run(dir, bin("tsc"), "--strict", "--target", "es2022", "--lib", "es2022", "--types", "node", "--module", "nodenext", "page.ts");
    assert.equal(run(dir, "node", "page.js"), "closed\n");
  });
  await t.test("does what its page shows first", needsNode, async t => {
    const node = await Pushd.start(t);
    const [, example] = /```js\n([^]*?)```/.exec(readFileSync("README.md", "utf8"))!;
    writeFileSync(join(dir, "first.js"), example!.replace("127.0.0.1:7400", node.clients));
    const program = spawn("node", ["first.js"], { cwd: dir, stdio: ["ignore", "pipe", "inherit"] });
    t.after(() => program.kill());
    await until("alice is there", async () => (await node.api("GET", "users/alice"))["online"]);
    await node.api("POST", "send", { user: "alice", data: { hello: 1 } });
    assert.equal(String((await once(program.stdout, "data"))[0]), "{ hello: 1 }\n");
  });
});
