import { rethrow } from "./errors.js";
import type { Gap, Message, Presence, SubscriptionOptions } from "./api.js";
import type { Frame } from "./lines.js";

const most = 1000; // that wait for a handler

/** Reports whether a connection's position also tracks stored messages, which the form EPOCH-N does not. */
export const coversStore = (pos: string): boolean => /-\d*\D/.test(pos);

/** The handlers of the connection or of a subscription. */
export interface Listener {
  /** Unset when the subscription is closed. */
  handlers?: SubscriptionOptions;
  /** The group's position after the last frame that the handlers have finished. */
  gpos?: string;
  /** The listener has not handled some earlier frame, so its position must not advance. */
  behind?: boolean;
  /** The connection's position up to which the listener is complete, while it is behind or closed. */
  stored?: string;
}

/** Returns the listeners of a frame when its turn has come. */
export type Audience = () => Listener[];

/** Hands frames out in order, one at a time: a promise holds up the next. */
export class Inbox {
  #waiting: [Frame, Audience][] = [];
  #busy = false;
  #closed = false;
  #failed = false; // a handler has failed or was missing, and pos stays before its frame
  /** The position of the newest frame. */
  newest: string;
  /** The position of the last frame whose turn is over, whether it was handled or not. */
  passed: string;

  readonly #ack: (urgent: boolean) => void;

  /**
   * @param pos behind the last frame that was handled
   * @param ack is called when pos may have moved
   */
  constructor(public pos: string, ack: (urgent: boolean) => void) {
    this.#ack = ack;
    this.newest = this.passed = pos;
  }

  /** @param everybody gets the gap if too many frames wait */
  add(frame: Frame, audience: Audience, everybody: Audience): void {
    this.newest = frame.pos ?? this.newest;
    if (this.#waiting.length < most) this.#waiting.push([frame, audience]);
    else this.#waiting = [[{ type: "gap", reason: "overflow", pos: this.newest }, everybody]];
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
      const listeners = audience(), own = listeners[0]?.handlers;
      // An overflow drops the user's messages too, so only the connection's handlers can make up for it.
      let seen = frame.reason === "overflow" ? !!own?.onGap && !!own.onMessage : !!frame.type;
      for (const listener of listeners) {
        if (this.#closed) return;
        if (!listener.handlers) continue;
        seen ||= !frame.type && !!listener.handlers.onMessage;
        try {
          const result = call(listener.handlers, frame) as Promise<unknown> | undefined;
          if (result?.then) await result; // what comes at once is handled at once
        } catch (error) {
          this.#failed ||= !!frame.pos;
          if (!listener.behind && (frame.gpos ?? frame.pos)) {
            listener.behind = true;
            listener.stored = this.passed;
          }
          rethrow(error);
        }
        if (!listener.behind) listener.gpos = frame.gpos ?? listener.gpos;
      }
      this.passed = frame.pos ?? this.passed;
      this.#failed ||= !seen && !!frame.pos;
      if (!this.#failed) this.pos = this.passed;
      this.#ack(!!frame.ack_timeout);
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
