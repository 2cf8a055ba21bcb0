// A world for the client whose time the test moves: clock, WebSocket, fetch and page.
import { connect, type Connection, type Gap, type Message, type Options, type State, type Why } from "../src/index.js";

const turn = setImmediate;
const real = { setTimeout, clearTimeout, now: Date.now, random: Math.random };

/** Lets everything run that needs no time. */
export const settle = (): Promise<void> => new Promise(resolve => { turn(resolve); });

interface Timer { at: number; order: number; run: () => void }

/** Timers and Date.now of a test. Earliest first; a heap, for there may be very many. */
export class Clock {
  now = 1e12;
  grain = 0; // ms after which promises get their turn; more is faster
  #timers = new Map<number, Timer>();
  #heap: Timer[] = [];
  #made = 0;

  constructor() {
    Date.now = () => this.now;
    globalThis.setTimeout = ((run: () => void, ms = 0) => {
      if (ms > 2 ** 31 - 1) throw new Error(`${ms} ms is too long for a timer`);
      const timer = { at: this.now + ms, order: ++this.#made, run };
      this.#timers.set(timer.order, timer);
      this.#push(timer);
      return timer.order;
    }) as unknown as typeof setTimeout;
    globalThis.clearTimeout = ((id: number) => this.#timers.delete(id)) as unknown as typeof clearTimeout;
  }

  get timers(): number {
    return this.#timers.size;
  }

  /** Lets time pass, and everything happen in it; ends early once done is true. */
  async pass(ms: number, done = (): boolean => false): Promise<void> {
    const end = this.now + ms;
    await settle();
    for (let next, settled = this.now; !done() && (next = this.#heap[0]) && next.at <= end;) {
      this.#pop();
      if (!this.#timers.delete(next.order)) continue;
      this.now = Math.max(this.now, next.at);
      next.run();
      if (Math.min(end, this.#heap.at(0)?.at ?? end) - settled < this.grain) continue;
      await settle();
      settled = this.now;
    }
    if (!done()) this.now = end;
  }

  /** The machine sleeps: time passes, and nothing happens in it. */
  sleep(ms: number): void {
    this.now += ms;
  }

  restore(): void {
    Object.assign(globalThis, { setTimeout: real.setTimeout, clearTimeout: real.clearTimeout });
    Date.now = real.now;
    Math.random = real.random;
  }

  #push(timer: Timer): void {
    let i = this.#heap.push(timer) - 1;
    for (let up; i && before(timer, this.#heap[up = (i - 1) >> 1]!); i = up) this.#heap[i] = this.#heap[up]!;
    this.#heap[i] = timer;
  }

  #pop(): void {
    const last = this.#heap.pop()!;
    const size = this.#heap.length;
    if (!size) return;
    let i = 0;
    for (let down; (down = 2 * i + 1) < size; i = down) {
      if (down + 1 < size && before(this.#heap[down + 1]!, this.#heap[down]!)) down++;
      if (before(last, this.#heap[down]!)) break;
      this.#heap[i] = this.#heap[down]!;
    }
    this.#heap[i] = last;
  }
}

const before = (a: Timer, b: Timer): boolean => a.at < b.at || a.at === b.at && a.order < b.order;

/** A random() that a seed repeats. */
export function seeded(seed: number): () => number {
  return () => {
    seed = (seed + 0x6d2b79f5) | 0;
    let t = Math.imul(seed ^ (seed >>> 15), seed | 1);
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61);
    return ((t ^ (t >>> 14)) >>> 0) / 2 ** 32;
  };
}

/** The node's end of a WebSocket that the client has opened. */
export class Socket {
  onopen: ((event: object) => void) | null = null;
  onmessage: ((event: { data: string }) => void) | null = null;
  onclose: ((event: { code: number; reason: string }) => void) | null = null;
  onerror: ((event: object) => void) | null = null;
  readonly sent: Record<string, unknown>[] = []; // without reports and receipts
  readonly receipts: [type: unknown, handled: unknown][] = [];
  readonly reports: Record<string, unknown>[] = [];
  closed = false; // by the client
  readonly query: URLSearchParams;

  constructor(readonly url: string, readonly protocols: string[]) {
    this.query = new URLSearchParams(new URL(url).search);
  }

  get token(): string | undefined {
    return this.protocols.find(p => p.startsWith("push.token."))?.slice(11);
  }

  /** Completes the upgrade, after which a client with ?body=1 adds to its query. */
  open(): void {
    this.onopen?.({});
  }

  send(text: string): void {
    if (!text.startsWith("{")) {
      for (const [name, value] of new URLSearchParams(text)) this.query.append(name, value);
      return;
    }
    const { handled, ...command } = JSON.parse(text) as Record<string, unknown>;
    if (handled) this.receipts.push([command["type"], handled]);
    if (!handled || command["type"] !== "ping") (command["type"] === "report" ? this.reports : this.sent).push(command);
  }

  close(): void {
    this.closed = true;
  }

  say(...frames: object[]): void {
    for (const frame of frames) this.onmessage?.({ data: JSON.stringify(frame) });
  }

  hello(more: object = {}): void {
    this.say({ type: "hello", conn: "0.1.1", ping_ms: 25_000, epoch: "e", ...more });
  }

  end(code = 1006, reason = ""): void {
    this.onclose?.({ code, reason });
  }
}

/** A client, what it tells, and the sockets that it opens. */
export class World {
  readonly clock = new Clock();
  readonly sockets: Socket[] = [];
  readonly seen: unknown[] = []; // data of messages, and gaps
  readonly states: [State, (number | string)?][] = [];
  readonly reports: Record<string, unknown>[] = []; // that were posted, each with its url
  readonly errors: string[] = []; // their codes
  why?: Why;
  random = 0.5;
  push!: Connection;

  connect(options: Partial<Options> = {}, url = "https://push.example/connect"): this {
    Math.random = () => this.random;
    const { sockets } = this;
    class Opened extends Socket {
      constructor(url: string, protocols: string[]) {
        super(url, protocols);
        sockets.push(this);
      }
    }
    this.push = connect(url, {
      onMessage: (m: Message) => { this.seen.push(m.data); },
      onGap: (g: Gap) => { this.seen.push(g.reason); },
      onState: (state, why) => {
        this.why = why;
        this.states.push(why ? [state, why.code ?? why.reason] : [state]);
      },
      onError: error => { this.errors.push(error.code); },
      WebSocket: Opened,
      ...options,
      fetch: (address, init) => {
        if (init?.method !== "POST" || !init.keepalive) return options.fetch?.(address, init) ?? Promise.reject(new TypeError("Failed to fetch"));
        this.reports.push({ url: address, ...JSON.parse(init.body as string) as object });
        return Promise.resolve(new Response());
      },
    });
    return this;
  }

  /** The newest socket. */
  get socket(): Socket {
    const socket = this.sockets.at(-1);
    if (!socket) throw new Error("no socket was opened");
    return socket;
  }

  /** Waits for a new socket for at most so long, and returns how long it took. */
  async next(ms = 60_000): Promise<number> {
    const count = this.sockets.length, start = this.clock.now;
    await this.clock.pass(ms, () => this.sockets.length > count);
    if (this.sockets.length === count) throw new Error(`no new socket within ${ms} ms`);
    return this.clock.now - start;
  }

  end(): void {
    this.push.close();
    this.clock.restore();
  }
}

/** Runs a test in a world of its own. */
export const inWorld = (run: (world: World) => Promise<void>) => async (): Promise<void> => {
  const world = new World();
  try {
    await run(world);
  } finally {
    world.end();
  }
};
