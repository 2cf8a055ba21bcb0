import { rethrow } from "./errors.js";
import type { Gap, Message, Presence, SubscriptionOptions } from "./index.js";
import type { Frame } from "./lines.js";

const most = 1000; // that wait for a handler

/** The handlers of the connection or of a subscription. */
export interface Listener {
  /** Unset when the subscription is closed. */
  handlers?: SubscriptionOptions;
  /** The group's position after the last frame that the handlers have finished. */
  gpos?: string;
  /** The listener has not handled some earlier frame, so its position must not advance. */
  behind?: boolean;
}

/** Returns the listeners of a frame when its turn has come. */
export type Audience = () => Listener[];

/** Hands frames out in order, one at a time: a promise holds up the next. */
export class Inbox {
  #waiting: [Frame, Audience][] = [];
  #busy = false;
  #closed = false;
  #failed = false; // a handler has failed, and pos stays before its frame
  #newest: string; // position of what was added

  readonly #ack: () => void;

  /**
   * @param pos behind the last frame that was handled
   * @param ack acknowledges pos now
   */
  constructor(public pos: string, ack: () => void) {
    this.#ack = ack;
    this.#newest = pos;
  }

  /** @param everybody gets the gap if too many frames wait */
  add(frame: Frame, audience: Audience, everybody: Audience): void {
    this.#newest = frame.pos ?? this.#newest;
    if (this.#waiting.length < most) this.#waiting.push([frame, audience]);
    else this.#waiting = [[{ type: "gap", reason: "overflow", pos: this.#newest }, everybody]];
    if (!this.#busy) void this.#work();
  }

  /** Calls no more handlers. */
  clear(): void {
    this.#closed = true;
  }

  async #work(): Promise<void> {
    this.#busy = true;
    for (let next; (next = this.#waiting.shift());) {
      const [frame, audience] = next;
      for (const listener of audience()) {
        if (this.#closed) return;
        if (!listener.handlers) continue;
        try {
          const result = call(listener.handlers, frame) as Promise<unknown> | undefined;
          if (result?.then) await result; // what comes at once is handled at once
        } catch (error) {
          this.#failed ||= !!frame.pos;
          if (frame.gpos) listener.behind = true;
          rethrow(error);
        }
        if (!listener.behind) listener.gpos = frame.gpos ?? listener.gpos;
      }
      if (!this.#failed) this.pos = frame.pos ?? this.pos;
      if (frame.ack_timeout) this.#ack();
    }
    this.#busy = false;
  }
}

function call(handlers: SubscriptionOptions, frame: Frame): unknown {
  switch (frame.type) {
    case undefined: return handlers.onMessage?.(frame as Message);
    case "gap": return handlers.onGap?.(frame as Gap);
    case "join": case "leave": return handlers.onPresence?.(frame as Presence);
  }
  return undefined;
}
