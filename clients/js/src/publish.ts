// For back ends: sends messages in order, and retries them with the same ID after a network error or an overload.
import { failure, refusal } from "./errors.js";
import { eachLine } from "./lines.js";
import { writeAnswer, type AnswerOptions, type AnswerWriter, type Chunk } from "./publish-answer.js";

export type { AnswerOptions, AnswerWriter };

export interface Message {
  /** To whom: one of the four. */
  user?: string;
  users?: string[];
  group?: string;
  groups?: string[];
  /** Any JSON. */
  data: unknown;
  /** The same id to the same user or group is sent once a minute; by default each message has its own. */
  id?: string;
  /** Which policy a full queue applies. */
  class?: "normal" | "volatile" | "stored";
  /** Not sent when it has waited longer: `"250ms"`, `"30s"` or seconds. */
  ttl?: string | number;
  /** For a stored message to users: the back end gets the event `unacked` after this time, as `"30s"` or seconds. */
  ack_timeout?: string | number;
  /** When the event happened, as a date or in milliseconds since 1970. The message counts as late if that is longer ago than the API token allows. */
  event_time?: Date | string | number;
  /** Replaces a waiting message of the same key, with policy `coalesce`. */
  key?: string;
  /** An event name and an author, passed on to clients. */
  event?: string;
  from?: string;
  /** The connection to leave out: the `id` of a connection of `pushfleet/rooms`. */
  except?: string;
  /** Keeps the message as its group's last value for new subscribers. The data `null` clears that value. */
  retain?: boolean;
  /** Changes the stored message with this `id`, of one `user` or `group`. Rejects with `not_found` if there is none. */
  replace?: boolean;
}

/** What became of a message, in connections but for `absent`, `kept` and `stored`, which count users. */
export interface Result {
  delivered: number;
  absent?: number;
  /** Of these, held for a client that may come back. */
  kept?: number;
  stored?: number;
  /** Place of the one message that was stored, by which an event `ack` says that its user has it. */
  seq?: number;
  /** By reason, as in docs/protocol.md. */
  dropped?: Record<string, number>;
  /** Not known in time. A stored message is sent again instead. */
  pending?: number;
  /** Set in the `result` of an error: a message of the class `stored` is not known to be on disk for all its recipients. */
  notStored?: boolean;
}

export interface Options {
  /** For the address of `pushfleetd --api`; the private listener needs none. */
  token?: string | (() => string | Promise<string>);
  fetch?: typeof fetch;
}

export interface Publisher {
  /**
   * Sends a message after all earlier ones. Rejects with the node's `code` if the node refuses the message,
   * `unreachable` if no node accepted the message within 45 s, `busy` if 10,000 are unanswered, `bad_json` if it is not JSON,
   * and `mismatch` if a proxy has changed the request. A message of the class `stored` resolves only if it is stored for all
   * its recipients. Otherwise the error's `result` has the counts so far, and sending it again with the same `id` completes it.
   */
  readonly send: (message: Message) => Promise<Result>;
  /** Begins a streamed answer to a group. Its chunks are sent like messages. */
  readonly answer: (options: AnswerOptions) => AnswerWriter;
  /** Resolves when at most so many messages are unanswered: before the end, or before the next of very many. */
  readonly flush: (atMost?: number) => Promise<void>;
}

const invalid = /^[\w.-]+:\d+\/*$|^wss?:|,https?:/; // without a scheme, for WebSockets, or several in one string
const most = 10_000; // messages unanswered
const atOnce = 500; // in one request
const bytesAtOnce = 200 << 10; // in one request; nginx allows 1 MiB by default
const patienceMs = 45_000; // nodes know an id for a minute
const mismatch = "the node's results belong to other messages, so a proxy has changed the request, and the message may have arrived damaged: " +
  "make the proxy pass request bodies on unchanged";

interface Waiting {
  line: string;
  bytes: number; // at least those of the line
  id: string;
  until: number;
  again: boolean; // a node may have had it
  earlier?: Result; // what the earlier attempts have counted
  store: boolean; // its class is stored
  isChunk: boolean;
  resolve: (result: Result) => void;
  reject: (error: Error) => void;
}

interface Answer extends Partial<Result> { line?: number; id?: string; code?: string; error?: string; isolated?: boolean }

/** A prefix for ids that no other publisher has. Jest's jsdom and React Native lack `crypto.randomUUID`. */
const uniqueName = (): string =>
  (globalThis as { crypto?: Partial<Crypto> }).crypto?.randomUUID?.().slice(0, 13) ?? Date.now().toString(36) + Math.random().toString(36).slice(2);

/**
 * @param nodes addresses of the server API, such as `http://127.0.0.1:7401`. The publisher switches to the next
 * address when a node does not respond, or when an address has no publish API.
 */
export function publisher(nodes: string | string[], options: Options = {}): Publisher {
  const sender = new Sender([nodes].flat().filter(node => !invalid.test(node)).map(node => node.replace(/\/+$/, "")), options);
  return {
    send: message => sender.send(message),
    answer: answer => writeAnswer(chunk => sender.send(chunk), { ...answer, id: answer.id ?? uniqueName() }),
    flush: atMost => sender.flush(atMost),
  };
}

class Sender {
  readonly #waiting = new Set<Waiting>();
  readonly #flushing = new Set<{ atMost: number; resolve: () => void }>();
  readonly #isolated = new Set<number>(); // the nodes that were left since a node last reached the fleet
  readonly #name = uniqueName();
  #bytesAtOnce = bytesAtOnce; // less after a proxy has refused a request as too large
  #sent = 0;
  #node = 0;
  #wrongAddresses = 0; // in a row
  #running = false;

  constructor(readonly nodes: string[], readonly options: Options) {}

  async send(message: Message & Chunk): Promise<Result> {
    if (this.#waiting.size >= most) throw failure("busy", `${most} messages are awaiting a response: await flush(${most / 2}) before you publish more`);
    if (!this.nodes.length) throw failure("unreachable", "the publisher needs at least one address that starts with http:// or https://");
    const id = message.id ?? `${this.#name}:${++this.#sent}`;
    let line: string;
    try {
      line = JSON.stringify({ ...message, id }) + "\n";
    } catch (error) {
      throw failure("bad_json", `cannot serialize the message as JSON: ${error}`);
    }
    return new Promise((resolve, reject) => {
      this.#waiting.add({ line, bytes: bytesOf(line), id, until: Date.now() + patienceMs, again: false, store: message.class === "stored" || !!message.replace, isChunk: !!message.chunk, resolve, reject });
      if (!this.#running) void this.#run();
    });
  }

  async flush(atMost = 0): Promise<void> {
    if (this.#waiting.size > atMost) await new Promise<void>(resolve => this.#flushing.add({ atMost, resolve }));
  }

  /** One request after the other, which keeps the order; what comes meanwhile goes with the next. */
  async #run(): Promise<void> {
    this.#running = true;
    await Promise.resolve(); // what is sent at once goes together
    for (let tries = 0; this.#waiting.size;) {
      const batch = this.#batch();
      try {
        await withTimeout(patienceMs / 3, signal => this.#post(batch, signal));
        tries = 0;
      } catch (error) {
        if (batch[0] && !this.#waiting.has(batch[0])) tries = 0; // some messages have a result
        for (const message of batch) message.again = true;
        this.#wrongAddresses = 0;
        this.#node = (this.#node + 1) % this.nodes.length;
        const cause = error instanceof Error && error.cause instanceof Error ? ` (${error.cause.message})` : ""; // fetch says only "fetch failed"
        for (const message of this.#waiting) {
          if (message.until < Date.now()) this.#settle(message, failure("unreachable", `no node accepted the message within ${patienceMs / 1000} s: ${error}${cause}`));
        }
        await new Promise(resolve => setTimeout(resolve, Math.random() * Math.min(5000, 100 * 2 ** ++tries)));
      }
    }
    this.#running = false;
  }

  /** The first waiting messages that fit into a request, and at least one. */
  #batch(): Waiting[] {
    const batch: Waiting[] = [];
    let bytes = 0;
    for (const message of this.#waiting) {
      bytes += message.bytes;
      if (batch.length === atOnce || batch.length && bytes > this.#bytesAtOnce) break;
      batch.push(message);
    }
    return batch;
  }

  /** Throws what is worth another try. */
  async #post(batch: Waiting[], signal: AbortSignal): Promise<void> {
    const { token, fetch = globalThis.fetch } = this.options;
    const bearer = typeof token === "function" ? await token() : token;
    const answer = await fetch(`${this.nodes[this.#node]}/v1/publish?results=each`, {
      method: "POST",
      body: batch.map(message => message.line).join(""),
      headers: bearer ? { authorization: `Bearer ${bearer}` } : {},
      signal,
    });
    if (!answer.ok) {
      await this.#refused(batch, answer);
      return;
    }
    this.#wrongAddresses = 0;
    await this.#readResults(batch, answer);
  }

  /** A refusal has no id, so it counts only when a later id, or the number of results, shows that no line was lost. */
  async #readResults(batch: Waiting[], answer: Response): Promise<void> {
    const unchecked: [Waiting, Answer][] = [];
    const mayLeave = this.nodes.length > 1 && !this.#isolated.has(this.#node); // only once, because the others may be down
    let end = "the response ended unexpectedly", received = 0;
    await eachLine(answer, text => {
      const { line, id, ...result } = JSON.parse(text) as Answer;
      if (!line) {
        end = result.error ?? end;
        return;
      }
      const message = batch[received++];
      if (!message || line !== received || id && !sameId(id, message.id)) {
        // A retry would be confirmed as a duplicate of the damaged message.
        for (const each of batch) this.#settle(each, failure("mismatch", mismatch));
        return;
      }
      unchecked.push([message, result]);
      if (id || received === batch.length) for (const checked of unchecked.splice(0)) end = this.#apply(...checked, mayLeave) ?? end;
    });
    if (batch.some(message => this.#waiting.has(message))) throw new Error(end);
  }

  /** Settles a message with its result, or returns the reason to send it again. */
  #apply(message: Waiting, { code, error, isolated, ...counts }: Answer, mayLeave: boolean): string | undefined {
    const result = withEarlier(counts, message), { dropped = {} } = result;
    if (isolated) this.#isolated.add(this.#node);
    else if (!code && !result.pending) this.#isolated.clear();
    const retry = dropped["store"] ?? dropped["draining"] ? "the node is shutting down or cannot store the message" // no recipient gets it twice
      : message.store && result.pending ? "the store has not confirmed the message"
      : message.isChunk && this.#chunkMayPass(message, code, result) ? "the nodes have not confirmed the chunk"
      : isolated && mayLeave ? "the node does not reach the rest of the fleet"
      : undefined;
    if (!code) message.earlier = result;
    if (!retry) this.#settle(message, code ? failure(code, String(error)) : result);
    return retry;
  }

  /** Reports whether a chunk needs another attempt. It can have been refused because an earlier chunk needs one. */
  #chunkMayPass(message: Waiting, code: string | undefined, { pending, dropped }: Result): boolean {
    const [oldest] = this.#waiting;
    return !!pending || !!dropped?.["link_full"] || code === "unreachable" || code === "answer_gap" && oldest !== message;
  }

  /** Rejects the messages if the refusal is final, and throws if another attempt may work. */
  async #refused(batch: Waiting[], answer: Response): Promise<void> {
    const { status } = answer;
    if (status === 413 && batch.length > 1) {
      this.#bytesAtOnce = batch.reduce((sum, message) => sum + message.bytes, 0) / 2;
      return;
    }
    const refused = await refusal(answer) ?? (status === 413 ? { code: "oversize", error: "a proxy rejected the message as too large" } : undefined);
    if (!refused) throw new Error(`HTTP ${status} from a proxy`);
    if (status === 429 || status === 503) throw failure(refused.code, refused.error);
    if (status === 404 || status === 405) { // a wrong port or path, which is final only if all addresses are wrong
      this.#node = (this.#node + 1) % this.nodes.length;
      if (++this.#wrongAddresses < this.nodes.length) return;
    }
    this.#wrongAddresses = 0;
    for (const message of batch) this.#settle(message, failure(refused.code, refused.error));
  }

  #settle(message: Waiting, result: Result | Error): void {
    if (!this.#waiting.delete(message)) return;
    if (!(result instanceof Error)) message.resolve(result);
    else message.reject(message.store ? Object.assign(result, { result: { delivered: 0, ...message.earlier, notStored: true } }) : result);
    for (const flushing of this.#flushing) {
      if (this.#waiting.size <= flushing.atMost && this.#flushing.delete(flushing)) flushing.resolve();
    }
  }
}

/** At least the length in UTF-8, where a code unit takes up to three bytes. */
const bytesOf = (text: string): number => text.length + 2 * text.replace(/[ -~]+/g, "").length;

/** A node reports a lone surrogate as U+FFFD. */
const sameId = (reported: string, sent: string): boolean => reported === sent || reported === sent.replace(/[\ud800-\udfff]/gu, "\ufffd");

/** Rejects after so long, even if the work ignores its signal, as a function for tokens may. */
async function withTimeout(ms: number, work: (signal: AbortSignal) => Promise<void>): Promise<void> {
  const controller = new AbortController();
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => {
      reject(new Error(`timed out after ${ms / 1000} s waiting for the token or the response`));
      controller.abort();
    }, ms);
  });
  try {
    await Promise.race([work(controller.signal), late]);
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Adds the recipients that earlier attempts have served. A retry reports them as duplicates, but only one for each user or
 * group, so that number counts only as far as no earlier result has arrived.
 */
function withEarlier({ delivered = 0, dropped = {}, ...rest }: Partial<Result>, { again, earlier, store }: Waiting): Result {
  const { duplicate = 0, ...others } = dropped;
  const result: Result = { delivered, ...rest };
  const add = (field: "delivered" | "absent" | "kept" | "stored", n: number): void => {
    if (n > 0) result[field] = (result[field] ?? 0) + n;
  };
  const { delivered: served = 0, kept = 0, stored = 0 } = earlier ?? {};
  add("delivered", served);
  add("absent", kept);
  add("kept", kept);
  add("stored", stored);
  if (again) add(store ? "stored" : "delivered", duplicate - served - kept - stored);
  const left = again ? others : dropped;
  return Object.keys(left).length ? { ...result, dropped: left } : result;
}
