// Subscriptions that combine live messages with earlier state.
import { rethrow, unhandled } from "./errors.js";
import type { PageRequest } from "./history.js";
import type { Frame } from "./lines.js";
import type { Deletion, Gap, Message, PushError, Subscription, SubscriptionOptions } from "./api.js";

const seenMax = 1000; // messages that are remembered to drop duplicates
const pageMax = 1000; // messages that a node lets a client ask for
const retryMs = 1000;
const loadRetries = 5; // of a text, after 1, 2, 4, 8 and 16 s
const fillMs = 10_000; // for a page of missed messages, before they are reported as a gap

/** An entry of a page. In a page of changes, it can also be an edit or a deletion, whose `seq` is the position of the change. */
type Stored = Message & Partial<Deletion> & { seq: number; type?: string; store_seq?: number };
interface Page { messages: Stored[]; more: boolean; missed: boolean }
type WithHistory = Subscription & { history(query?: PageRequest | number): Promise<Page> };

const isChange = (entry: Stored): boolean => !!entry.type || !!entry.replaced;

/** Returns what the handler of an entry gets. */
const handled = (entry: Stored): Stored => ({ ...entry, storeSeq: isChange(entry) ? entry.store_seq : entry.seq });

/** What a view knows of a message. `deleted` is the time of its deletion. */
type Known = Pick<Message, "storeSeq" | "time" | "edited"> & { deleted?: number };

/** Waits before the next attempt to read a page, or rejects if the error is permanent. */
async function awaitRetry(error: unknown): Promise<undefined> {
  if ((error as PushError).code !== "busy" && (error as PushError).code !== "no_connection") throw error;
  await new Promise(resolve => setTimeout(resolve, retryMs));
}

/** Returns a function that runs tasks one after another. */
function inTurn(): (task: () => Promise<void>) => Promise<void> {
  let last = Promise.resolve();
  return task => last = last.then(task, task);
}

/** Recognizes the messages that a view has delivered, from the history or live. */
export class Delivered {
  readonly #recent = new Map<number | string, Known>(); // a deletion of all messages has the key 0
  #time = 0; // of the message at `after`
  #newest = { seq: 0, time: 0 }; // of the delivered lines
  /** The position in the store up to which all lines were delivered. Later lines are among the recent messages. */
  after = 0;
  /** The history was read once. From then on, the page has shown its own lines, which the publisher sends with `except`. */
  loaded = false;

  constructor(readonly group: string) {}

  /** A stored message can have the ID of an earlier message, and then has a later time. */
  isRecent({ id, storeSeq, time }: Message): boolean {
    const known = this.#recent.get(id ?? storeSeq ?? "");
    return !!known && (time ? time <= (known.deleted ?? known.time ?? 0) : !known.deleted && !storeSeq === !known.storeSeq);
  }

  /** Forgets all lines if a deletion of all has come after a later line, which its handler may have removed too. */
  restartAfter({ all, upto }: Deletion): boolean {
    if (!all || this.#newest.time <= upto) return false;
    this.#recent.clear();
    this.#note(0, { deleted: upto });
    this.#newest = { seq: 0, time: 0 };
    this.after = this.#time = 0;
    this.loaded = false;
    return true;
  }

  /** Reports whether the view has a later version than an edit. Two edits can have the same time, and the later one counts. */
  isOutdated({ id = "", edited = 0, time = 0 }: Message): boolean {
    const known = this.#recent.get(id);
    return edited < (known?.edited ?? 0) || time <= (known?.deleted ?? -1);
  }

  /** Reports whether the view has had an edit or a deletion, which a fill reads again. */
  hasChange({ id, storeSeq, type, edited = 0, upto = 0 }: Stored): boolean {
    const known = this.#recent.get(id ?? storeSeq ?? 0);
    return !!known && (type ? upto <= Math.max(known.deleted ?? 0, (known.time ?? 0) - 1) : edited <= (known.edited ?? 0));
  }

  /** The time tells a duplicate from a new message in a store that was set back. */
  isEarlier({ storeSeq, time = 0 }: Message): boolean {
    return !!storeSeq && storeSeq <= this.after && time <= this.#time;
  }

  /**
   * Returns a test for the lines that were delivered until now, and that a restore has stored again. They have new
   * positions but their old times. Their IDs would not do, because a room can have more lines than are remembered.
   */
  restored(): (line: Stored) => boolean {
    const newest = this.#newest;
    return line => !isChange(line) && line.seq > newest.seq && !!line.time && line.time < newest.time;
  }

  add({ id, storeSeq, time, edited }: Message): void {
    if (storeSeq && time && time >= this.#newest.time) this.#newest = { seq: storeSeq, time };
    const key = id ?? storeSeq;
    if (key) this.#note(key, { storeSeq, time, edited });
  }

  delete({ id, storeSeq, upto }: Deletion): void {
    const key = id ?? storeSeq ?? 0;
    this.#note(key, { ...this.#recent.get(key), deleted: upto });
  }

  #note(key: number | string, known: Known): void {
    this.#recent.set(key, known);
    for (const [oldest, message] of this.#recent) {
      if (this.#recent.size <= seenMax) break;
      this.#recent.delete(oldest);
      this.advance(message);
    }
  }

  advance({ storeSeq = 0, time = 0 }: Pick<Message, "storeSeq" | "time">): void {
    if (storeSeq <= this.after) return;
    this.after = storeSeq;
    this.#time = time;
  }
}

/**
 * Subscribes with handlers that get the group's history first, and the missed part of it after each gap. `delivered` may
 * be from an earlier subscription. `savedAt` is the position in the store at which the page may have saved its lines.
 */
export function withHistory<T extends WithHistory>(subscribe: (handlers: SubscriptionOptions) => T, options: SubscriptionOptions & { history?: boolean | number }, disconnected: () => boolean, isOwn: (message: Message) => boolean, delivered = new Delivered(""), savedAt = 0): T {
  const turn = inTurn(), failed = new Set<number | undefined>();
  const owed = new WeakSet<Gap>(); // gaps whose report has failed, which a retry could not tell from the history
  let current = false, closed = false;
  let failedAfter: number | undefined; // the position before the first message of the history whose handler has failed
  const stopped = (): boolean => closed || disconnected();
  if (delivered.loaded || delivered.after || options.history === true && !options.onDelete) savedAt = 0;

  async function deliver(message: Message): Promise<void> {
    if (stopped()) return;
    if (message.replaced ? delivered.isOutdated(message) : delivered.isRecent(message) || delivered.isEarlier(message) && !failed.has(message.storeSeq)) return;
    if (!delivered.loaded || !isOwn(message)) await options.onMessage?.(message);
    delivered.add(message);
  }

  async function remove(deletion: Deletion): Promise<void> {
    await options.onDelete?.(deletion);
    delivered.delete(deletion);
  }

  async function readPage(query: PageRequest | number): Promise<Page | undefined> {
    let page: Page | undefined;
    while (!page && !stopped()) page = await room.history(query).catch(awaitRetry);
    return page;
  }

  /** Returns the newest messages as one page, which reaches back to the saved lines. */
  async function readNewest(count: number): Promise<Page> {
    let messages: Stored[] = [];
    for (let more = true; more;) {
      const page = await readPage({ n: Math.min(messages.length < count ? count - messages.length : messages.length, pageMax), before: messages[0]?.seq });
      messages = [...page?.messages ?? [], ...messages];
      more = !!page?.more && (messages.length < count || !!savedAt && (messages[0]?.seq ?? 0) > savedAt);
    }
    return { messages, more: false, missed: false };
  }

  async function deliverPage(page: Page, isRestored?: (line: Stored) => boolean): Promise<void> {
    for (const stored of page.messages) {
      if (stopped()) return;
      const message = handled(stored);
      delivered.after ||= stored.seq - 1; // a room cannot resume from 0, for which the store reports no expired messages
      try {
        const repeated = isChange(stored) ? delivered.hasChange(message) : isRestored?.(stored);
        if (!repeated) await (stored.type ? remove(message as Deletion) : deliver(message));
      } catch (error) {
        failedAfter ??= delivered.after;
        failed.add(stored.seq);
        rethrow(error);
      }
      delivered.advance({ storeSeq: stored.seq, time: stored.upto ?? stored.edited ?? stored.time });
    }
    current = !page.more;
  }

  /** Brings saved lines up to date, because the history itself has no deletions, and no edits of older lines. */
  async function loadAfterSaved(): Promise<void> {
    const changes: Stored[] = [];
    for (let after = savedAt, more = true; more;) {
      const page = await readPage({ after, n: pageMax, changes: true });
      changes.push(...page?.messages.filter(isChange).map(handled) ?? []);
      after = page?.messages[page.messages.length - 1]?.seq ?? after;
      more = !!page?.more;
    }
    const newest = typeof options.history === "number" ? await readNewest(options.history) : undefined;
    for (const change of changes) {
      if (stopped()) return;
      try {
        if (change.type) await remove(change as Deletion);
        else if ((change.storeSeq ?? 0) < (newest?.messages[0]?.seq ?? 0)) await deliver(change);
      } catch (error) {
        failedAfter ??= savedAt;
        rethrow(error);
      }
    }
    if (stopped()) return;
    if (newest) await deliverPage(newest);
    savedAt = 0;
  }

  async function load(): Promise<void> {
    if (savedAt) await loadAfterSaved();
    if (delivered.loaded) await fill({ type: "gap", reason: "groups", groups: [delivered.group], onlyStored: true }).catch(rethrow);
    while (!current && !stopped()) {
      const page = typeof options.history === "number" && !delivered.after ? await readNewest(options.history) : await readPage(delivered.after);
      if (page) await deliverPage(page);
    }
    delivered.loaded ||= current;
  }

  /** Reports whether the store has deleted lines before the view got them. It deletes the oldest lines first. */
  function lacksLines({ missed, messages }: Page): boolean {
    const oldest = messages.find(entry => !isChange(entry));
    return missed && !(oldest && delivered.isRecent({ ...oldest, storeSeq: oldest.seq }));
  }

  /** Delivers the missed lines. Before them, it reports the gap once, unless the lines are all that is missing. */
  async function fill(gap: Gap & Frame): Promise<void> {
    // A gap after the connection's position concerns no ordinary group messages, but may concern presence.
    const onlyStored = !!gap.onlyStored || !!gap.after && !options.onPresence;
    if (typeof options.history === "number" && !delivered.loaded && !delivered.after) await load().catch(() => undefined); // or the fill would begin with the oldest line
    const isRestored = delivered.restored(); // the store may have lost newer lines, so such a line shows a real gap
    let report: Promise<unknown> | undefined;
    current = false;
    for (let more = true; more;) {
      const page = await readPage({ after: delivered.after, changes: true }).catch(() => undefined);
      if (stopped()) return;
      if (!report && (!onlyStored || owed.has(gap) || !page || lacksLines(page) || page.messages.some(isRestored))) {
        report = new Promise(resolve => { resolve(options.onGap?.(gap)); });
        await report.catch(() => undefined); // a failure must not keep the lines back
      }
      if (page) await deliverPage(page, isRestored);
      more = !!page?.more;
    }
    owed.add(gap);
    await report;
    owed.delete(gap);
  }

  const room: T = subscribe({
    async onMessage(message) {
      await ready.catch(() => undefined); // the history comes first
      return stopped() ? unhandled : deliver(message);
    },
    async onDelete(deletion) {
      await ready.catch(() => undefined);
      if (stopped()) return unhandled;
      if (delivered.hasChange({ ...deletion, type: "deleted" } as Stored)) return;
      await remove(deletion);
      if (!delivered.restartAfter(deletion)) return;
      current = false;
      return turn(load);
    },
    onGap: gap => turn(() => fill(gap)).then(() => stopped() ? unhandled : undefined),
  });
  const ready: Promise<void> = room.ready.then(() => turn(load));
  return {
    ...room,
    ready,
    get pos() { // the connection's position is past the history, so it applies only once the history is handled
      if (current && failedAfter === undefined) return room.pos;
      return `${room.pos.replace(/~.*/, "")}~history-0-0-${failedAfter ?? (savedAt || delivered.after)}`;
    },
    close() {
      closed = true;
      delivered.after = failedAfter ?? delivered.after;
      room.close();
    },
  };
}

/** The stored messages that a subscription has missed. */
interface Missed {
  /** The position in the store up to which the subscription is complete. */
  after: number;
  read(after: number): Promise<Page>;
  /** Reports whether the publisher has left this client out. */
  isOwn(message: Message): boolean;
}

/** Resolves with a page, or with undefined if the node refuses it or takes too long. */
function readInTime(read: () => Promise<Page>): Promise<Page | undefined> {
  return new Promise(resolve => {
    let over = false;
    const finish = (page?: Page): void => {
      over = true;
      clearTimeout(timer);
      resolve(page);
    };
    const timer = setTimeout(finish, fillMs);
    const attempt = (): void => {
      if (!over) read().then(finish, (error: unknown) => awaitRetry(error).then(attempt, () => { finish(); }));
    };
    attempt();
  });
}

/** Subscribes with handlers that first get the missed stored messages, or a gap if the history cannot supply them. */
export function withMissed<T extends Subscription>(subscribe: (handlers: SubscriptionOptions) => T, options: SubscriptionOptions, disconnected: () => boolean, missed: Missed): T {
  let started = false, complete = false, closed = false, after = missed.after, last: Stored | undefined;
  const failed = new Set<number>(), deletions = new Set<string>(); // that the fill has delivered
  const keyOf = ({ id, storeSeq, upto }: Partial<Deletion>): string => `${upto} ${id ?? storeSeq}`;
  const stopped = (): boolean => closed || disconnected();

  async function fill(): Promise<void> {
    started = true;
    await room.ready.catch(() => undefined);
    let whole = true;
    for (let more = true; more;) {
      const page = await readInTime(() => missed.read(after));
      if (!page) return;
      for (const message of page.messages) {
        if (stopped()) return;
        try {
          if (message.type) await options.onDelete?.(handled(message) as Deletion);
          else if (!missed.isOwn(message)) await options.onMessage?.(handled(message));
          if (message.type) deletions.add(keyOf(handled(message)));
        } catch (error) {
          failed.add(message.seq);
          rethrow(error);
        }
        after = message.seq;
        if (!isChange(message)) last = message;
      }
      whole &&= !page.missed;
      more = page.more;
    }
    complete = whole;
  }

  const afterFill = (then: () => unknown): unknown => started ? then() : fill().then(() => stopped() ? unhandled : then());
  // The time tells a duplicate from a new message in a store that was set back.
  const isRepeat = ({ storeSeq, time = 0, replaced }: Message): boolean => !replaced && !!last && !!storeSeq && storeSeq <= last.seq && !failed.has(storeSeq) && time <= (last.time ?? 0);
  const room = subscribe({
    onMessage: message => afterFill(() => isRepeat(message) || (options.onMessage ? options.onMessage(message) : unhandled)),
    onDelete: deletion => afterFill(() => deletions.has(keyOf(deletion)) || options.onDelete?.(deletion)),
    onGap: gap => afterFill(() => complete && (gap as Frame).onlyStored ? undefined : options.onGap?.(gap)),
  });
  return {
    ...room,
    get pos() { return failed.size ? options.pos ?? "" : room.pos; },
    close() {
      closed = true;
      room.close();
    },
  };
}

/** A text with the position after it. */
export interface SavedText { text: string; pos: string }

export interface TextStream extends Pick<Subscription, "ready" | "close"> {
  /** Returns the state to pass as `saved` after a reload. */
  readonly save: () => SavedText;
}

export interface TextOptions {
  saved?: SavedText | null;
  /** Fetches the text so far from your back end: after the join, and whenever chunks are missing. A failure is retried for 31 s. */
  load(): Promise<string>;
  /** Receives the whole text each time it has grown. */
  onText(text: string): void;
}

/** Follows a text that is published in chunks `{at, text}`, where `at` counts UTF-16 code units. */
export function streamText(connection: { readonly state?: string; subscribe(group: string, options: SubscriptionOptions): Subscription }, group: string, options: TextOptions): TextStream {
  let text = "", closed = false, loaded = !!options.saved?.pos;
  let loads = 0, retrying: Promise<void> | undefined;
  const extend = (longer: string): void => {
    if (closed || longer.length <= text.length) return;
    text = longer;
    options.onText(text);
  };
  const stopped = (): boolean => closed || connection.state === "closed";
  const attempt = async (): Promise<void> => {
    const mine = ++loads, whole = await options.load();
    if (mine === loads) loaded = true; // an earlier load may lack the chunks that a later one is for
    extend(whole);
  };
  const retry = async (error: unknown): Promise<void> => {
    for (let tries = 0; !loaded; tries++) {
      if (tries === loadRetries) throw error;
      await new Promise(resolve => setTimeout(resolve, retryMs * 2 ** tries));
      if (stopped()) return;
      await attempt().catch((again: unknown) => { error = again; });
    }
  };
  const shareRetries = (error: unknown): Promise<void> => retrying ??= retry(error).finally(() => { retrying = undefined; });
  // The retries run outside the handler, which would hold up other subscriptions.
  const load = (): Promise<void> => {
    loaded = false;
    return attempt().catch((error: unknown) => {
      if (!retrying) shareRetries(error).catch(rethrow);
    });
  };
  extend(options.saved?.text ?? "");
  const subscription = connection.subscribe(group, {
    pos: options.saved?.pos,
    onGap: load,
    async onMessage({ data }) {
      const chunk = data as { at?: number; text?: string } | null;
      if (typeof chunk?.at !== "number" || typeof chunk.text !== "string") return;
      if (chunk.at > text.length) await load();
      if (chunk.at <= text.length) extend(text.slice(0, chunk.at) + chunk.text);
    },
  });
  return {
    ready: loaded ? subscription.ready : subscription.ready.then(() => attempt().catch(shareRetries)),
    save: () => ({ text, pos: loaded ? subscription.pos : "" }),
    close() {
      closed = true;
      subscription.close();
    },
  };
}
