// The built node as a program, and a wire in front of it.
import { spawn, type ChildProcess } from "node:child_process";
import { createHmac } from "node:crypto";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { connect as dial, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { TestContext } from "node:test";

const program = join(process.cwd(), "../../bin/pushd");

/** For tests that need the built node. */
export const needsNode = existsSync(program) ? {} : { skip: "no bin/pushd: make build" };

export const secret = "a secret of the tests, long enough";

/** A token of a user that ends after so many seconds. */
export function sign(sub: string, seconds: number, claims: object = {}): string {
  const part = (value: object): string => Buffer.from(JSON.stringify(value)).toString("base64url");
  const text = `${part({ alg: "HS256" })}.${part({ sub, exp: Date.now() / 1000 + seconds, ...claims })}`;
  return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
}

/** Reserves an address for a minute: the kernel gives no other test a port that is in TIME_WAIT. */
export async function freeAddress(): Promise<string> {
  const server = createServer(socket => socket.end());
  await new Promise<void>(resolve => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve, reject) => dial(port, "127.0.0.1").on("close", resolve).on("error", reject).resume());
  await new Promise(resolve => server.close(resolve));
  return `127.0.0.1:${port}`;
}

export class Pushd {
  clients = ""; // host:port of the client listener
  private = ""; // of the server API

  process!: ChildProcess;
  #pid?: number; // another one after an upgrade, none after the end

  constructor(readonly flags: string[]) {}

  /** Runs a node until the end of the test. */
  static async start(t: TestContext, ...flags: string[]): Promise<Pushd> {
    const dir = mkdtempSync(join(tmpdir(), "pushd-"));
    writeFileSync(join(dir, "secret"), secret);
    const node = new Pushd([...flags.includes("--listen") ? [] : ["--listen", "127.0.0.1:0"], "--private", "127.0.0.1:0", "--admin-socket", join(dir, "admin.sock"), "--state-dir", dir,
      "--log-format", "json", ...flags.some(flag => flag.startsWith("--keeper")) ? [] : ["--keeper", "off"], "--knob", "drain.window=0s",
      ...flags.some(flag => flag.startsWith("groups.open")) ? [] : ["--knob", "groups.open=on"], // most tests are not about rights
      ...flags.map(flag => flag.replace("SECRET", join(dir, "secret")))]);
    const kill = (): void => { void node.stop("SIGKILL"); };
    process.once("exit", kill);
    t.after(async () => {
      process.off("exit", kill);
      await node.stop();
      rmSync(dir, { recursive: true });
    });
    await node.#run();
    return node;
  }

  /** Runs two linked nodes. The first one runs the keeper. */
  static async pair(t: TestContext): Promise<[Pushd, Pushd]> {
    const [keeper, raft] = await Promise.all([freeAddress(), freeAddress()]);
    const flags = ["--fleet", "127.0.0.1:0"];
    const a = await Pushd.start(t, ...flags, "--node-name", "a", "--keeper-api", keeper, "--keeper-raft", raft);
    const b = await Pushd.start(t, ...flags, "--node-name", "b", "--keeper", keeper);
    const listener = await fetch(`http://${a.clients}/connect?user=probe`);
    await until("the nodes are linked", async () => (await b.api("POST", "send", { user: "probe", data: 0 }))["delivered"]);
    await listener.body?.cancel();
    return [a, b];
  }

  /** Stops the node, and starts it with the same state. Its clients find it again if `--listen` names a port. */
  async restart(): Promise<void> {
    await this.stop();
    await this.#run();
  }

  /** Resolves when the node serves. */
  #run(): Promise<void> {
    this.process = spawn(program, this.flags, { stdio: ["ignore", "ignore", "pipe"], env: { ...process.env, PUSHD_CONFIG: "/dev/null" } });
    this.process.once("close", () => { this.#pid = undefined; });
    this.#pid = this.process.pid;
    this.clients = this.private = "";
    return new Promise((resolve, reject) => {
      let log = "";
      createInterface({ input: this.process.stderr! }).on("line", line => {
        log += line + "\n";
        const at = JSON.parse(line) as { clients?: string[]; private?: string };
        this.clients ||= at.clients?.[0] ?? "";
        this.private ||= at.private ?? "";
        if (this.clients && this.private) resolve();
      }).on("close", () => { reject(new Error(`pushd has ended:\n${log}`)); });
    });
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    if (!this.#pid) return;
    const ended = new Promise(resolve => this.process.once("close", resolve));
    try {
      process.kill(this.#pid, signal);
    } catch { /* it has just ended */ }
    await ended;
  }

  async upgrade(): Promise<void> {
    const end = await this.api("POST", "upgrade");
    if (typeof end["pid"] !== "number") throw new Error(JSON.stringify(end));
    this.#pid = end["pid"];
  }

  /** Asks the server API; a string is sent as it is. */
  async api(method: string, path: string, body?: unknown): Promise<Record<string, unknown>> {
    const answer = await fetch(`http://${this.private}/v1/${path}`, { method, ...body !== undefined && { body: typeof body === "string" ? body : JSON.stringify(body) } });
    return JSON.parse((await answer.text()).trimEnd().split("\n").at(-1)!) as Record<string, unknown>;
  }
}

/** Passes bytes on to a node until it is told to cut. */
export class Wire {
  readonly #lines = new Set<Socket>();
  cuts = 0;
  /** So many of the next connections fail. */
  failures = 0;
  /** Replaces the Host header of each request, as a proxy does. */
  host?: string;

  /** @param length how many bytes from the node get through a line before it breaks */
  constructor(readonly server: Server, public to: string, readonly length: () => number) {}

  static async start(t: TestContext, to: string, length = (): number => Infinity): Promise<Wire> {
    const server = createServer(client => { wire.#pass(client); });
    const wire = new Wire(server, to, length);
    await new Promise<void>(resolve => server.listen(0, "127.0.0.1", resolve));
    t.after(() => { wire.cut(); server.close(); });
    return wire;
  }

  get address(): string {
    return `127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  cut(): void {
    for (const line of this.#lines) line.destroy();
  }

  /** Passes nothing any more on the lines that there are, and tells neither side. */
  mute(): void {
    for (const line of this.#lines) line.unpipe().removeAllListeners("data").removeAllListeners("close");
  }

  #pass(client: Socket): void {
    if (this.failures > 0) {
      this.failures--;
      client.destroy();
      return;
    }
    const [host, port] = this.to.split(":");
    const node = dial(Number(port), host);
    let left = this.length();
    for (const [from, into] of [[client, node], [node, client]] as const) {
      this.#lines.add(from);
      from.on("error", () => undefined).on("close", () => { this.#lines.delete(from); into.destroy(); });
    }
    if (this.host) client.on("data", bytes => node.write(bytes.toString("latin1").replace(/\r\nhost: .*/i, `\r\nHost: ${this.host}`), "latin1"));
    else client.pipe(node);
    node.on("data", bytes => {
      const part = bytes.subarray(0, left);
      left -= part.length;
      client.write(part, () => {
        if (left) return;
        this.cuts++;
        client.destroy();
      });
    });
  }
}

/** Waits for what must happen. */
export async function until(what: string, done: () => unknown): Promise<void> {
  for (const end = Date.now() + 60_000; !await done();) {
    if (Date.now() > end) throw new Error(`did not happen within a minute: ${what}`);
    await new Promise(resolve => setTimeout(resolve, 5));
  }
}

/** Stands for a proxy that buffers streams, so that the client must poll. The response with a page of the history ends, and so passes. */
export const withoutStreams: typeof fetch = (url, init) => /[?&](poll|history)=/.test(url as string) || init?.keepalive ? fetch(url, init)
  : new Promise((_, reject) => init?.signal?.addEventListener("abort", () => { reject(new Error("aborted")); }));
