// Subscriptions that combine live messages with earlier state.
import type { Gap, Message, PushError, Subscription, SubscriptionOptions } from "./api.js";

const seenMax = 1000; // messages that are remembered to drop duplicates
const retryMs = 1000;

type Stored = Message & { seq: number };
type WithHistory = Subscription & { history(after?: number): Promise<{ messages: Stored[]; more: boolean; missed: boolean }> };

/** Returns a function that runs tasks one after another. */
function inTurn(): (task: () => Promise<void>) => Promise<void> {
  let last = Promise.resolve();
  return task => last = last.then(task, task);
}

/** Subscribes with handlers that get the group's history first, and the missed part of it after each gap. */
export function withHistory<T extends WithHistory>(subscribe: (handlers: SubscriptionOptions) => T, options: SubscriptionOptions): T {
  const turn = inTurn(), seen = new Set<number | string>();
  let after = 0, current = false, closed = false;

  async function deliver(message: Message): Promise<void> {
    const key = message.id ?? message.storeSeq;
    if (closed || key && seen.has(key)) return;
    await options.onMessage?.(message);
    if (key) seen.add(key);
    for (const oldest of seen) {
      if (seen.size <= seenMax) break;
      seen.delete(oldest);
    }
  }

  async function catchUp(gap?: Gap): Promise<void> {
    if (gap) current = false;
    while (!current && !closed) {
      const page = await room.history(after).catch(async (error: unknown) => {
        if ((error as PushError).code !== "busy" && (error as PushError).code !== "no_connection") throw error;
        await new Promise(resolve => setTimeout(resolve, retryMs));
      });
      if (!page) continue;
      if (page.missed && gap) await options.onGap?.(gap);
      for (const message of page.messages) {
        await deliver({ ...message, storeSeq: message.seq });
        after = message.seq;
      }
      current = !page.more;
    }
  }

  const room: T = subscribe({
    async onMessage(message) {
      await room.ready.catch(() => undefined); // the history comes first
      await deliver(message);
    },
    onGap: gap => turn(() => catchUp(gap)).catch(() => options.onGap?.(gap)),
  });
  const { close } = room;
  return Object.assign(room, {
    ready: room.ready.then(() => turn(() => catchUp())),
    close() {
      closed = true;
      close();
    },
  });
}

/** A text with the position after it. */
export interface SavedText { text: string; pos: string }

export interface TextStream extends Pick<Subscription, "ready" | "close"> {
  /** Returns the state to pass as `saved` after a reload. */
  readonly save: () => SavedText;
}

export interface TextOptions {
  saved?: SavedText | null;
  /** Fetches the text so far from your back end: after the join, and whenever chunks are missing. */
  load(): Promise<string>;
  /** Receives the whole text each time it has grown. */
  onText(text: string): void;
}

/** Follows a text that is published in chunks `{at, text}`, where `at` counts UTF-16 code units. */
export function streamText(connection: { subscribe(group: string, options: SubscriptionOptions): Subscription }, group: string, options: TextOptions): TextStream {
  let text = "", closed = false, loaded = !!options.saved?.pos;
  const extend = (longer: string): void => {
    if (closed || longer.length <= text.length) return;
    text = longer;
    options.onText(text);
  };
  const load = async (): Promise<void> => {
    extend(await options.load());
    loaded = true;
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
    ready: loaded ? subscription.ready : subscription.ready.then(load),
    save: () => ({ text, pos: loaded ? subscription.pos : "" }),
    close() {
      closed = true;
      subscription.close();
    },
  };
}
