import { rethrow, unhandled } from "./errors.js";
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
  /** The gap that ends `behind`, once the handlers have finished it. */
  gap?: Frame;
  /** The frames that the handlers have not finished, the running one first. */
  jobs: Job[];
}

/** A frame on its way through its listeners. */
interface Turn {
  /** The connection's position before the frame. */
  before: string;
  /** The number of listeners that have not finished the frame, and one more while it is handed out. */
  pending: number;
  hasPos: boolean;
  /** A handler has completed the frame, or the frame needs none. */
  seen: boolean;
  failed: boolean;
  urgent: boolean;
}

interface Job {
  frame: Frame;
  turn: Turn;
}

/** Returns the listeners of a frame when its turn has come. */
export type Audience = () => Listener[];

/** Hands frames out in order. A promise holds up the later frames of its listener, or of all listeners. */
export class Inbox {
  #waiting: [Frame, Audience][] = [];
  #busy = false;
  #closed = false;
  readonly #open = new Set<Turn>(); // the turns that pos must not pass, oldest first
  #stuck = false; // one of them stays for good, because its handler has failed or was missing
  /** The position of the newest frame. */
  newest: string;
  /** The position of the last frame that was handed out, whether it was handled or not. */
  passed: string;

  readonly #concurrent: boolean;
  readonly #ack: (urgent: boolean) => void;

  /**
   * @param pos behind the last frame that was handled
   * @param concurrent lets listeners pass each other
   * @param ack is called when pos may have moved
   */
  constructor(public pos: string, concurrent: boolean, ack: (urgent: boolean) => void) {
    this.#concurrent = concurrent;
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
      const seen = frame.reason === "overflow" ? !!own?.onGap && !!own.onMessage : !!frame.type;
      const turn: Turn = { before: this.passed, pending: 1, hasPos: !!frame.pos, seen, failed: false, urgent: !!frame.ack_timeout };
      if (!own?.onMessage && concernsInbox(frame)) { // a page that shows the user's messages must get this gap
        turn.hasPos = coversStore(this.newest);
        turn.failed = true;
      }
      if (!this.#stuck) this.#open.add(turn);
      for (const listener of listeners) {
        if (this.#closed) return;
        if (listener.jobs.length > most) this.#overflow(listener);
        turn.pending++;
        listener.jobs.push({ frame, turn });
        if (listener.jobs.length > 1) continue;
        const drained = this.#drain(listener);
        if (listener.jobs.length && !this.#concurrent) await drained; // what comes at once is handled at once
      }
      this.passed = frame.pos ?? this.passed;
      this.#finish(turn);
    }
    this.#busy = false;
  }

  async #drain(listener: Listener): Promise<void> {
    for (let job; !this.#closed && (job = listener.jobs[0]);) {
      const { frame, turn } = job, { handlers } = listener;
      try {
        const receives = !frame.type && !!handlers?.onMessage;
        let result = handlers ? call(handlers, frame) : unhandled;
        if ((result as Partial<Promise<unknown>> | undefined)?.then) result = await result;
        if (result === unhandled) {
          fallBehind(listener, turn);
        } else {
          turn.seen ||= receives;
          if (frame === listener.gap) listener.behind = false;
        }
      } catch (error) {
        turn.failed = true;
        if (frame.gpos ?? turn.hasPos) fallBehind(listener, turn);
        rethrow(error);
      }
      if (!listener.behind) listener.gpos = frame.gpos ?? listener.gpos;
      listener.jobs.shift();
      this.#finish(turn);
    }
  }

  /** Replaces the frames that wait for one listener with a gap, which takes the turn of the first. */
  #overflow(listener: Listener): void {
    const { handlers, jobs } = listener, gap: Frame = { type: "gap", reason: "overflow" };
    let first: Turn | undefined;
    for (const { frame, turn } of jobs.splice(1)) {
      first ??= turn;
      first.hasPos ||= turn.hasPos;
      gap.gpos = frame.gpos ?? gap.gpos;
      if (frame === listener.gap) listener.gap = gap;
      if (handlers?.onMessage) {
        turn.seen = true;
        turn.failed ||= !handlers.onGap;
      }
      if (turn === first) jobs.push({ frame: gap, turn });
      else this.#finish(turn);
    }
  }

  #finish(turn: Turn): void {
    turn.pending--;
    if (turn.pending) return;
    if (turn.hasPos && (turn.failed || !turn.seen)) this.#stuck = true;
    else this.#open.delete(turn);
    const [oldest] = this.#open;
    this.pos = oldest?.before ?? this.passed;
    this.#ack(turn.urgent);
  }
}

/** Reports whether a frame is a gap that may stand for stored messages to the user: the third part of a position. */
function concernsInbox({ type, reason, after, pos }: Frame): boolean {
  return type === "gap" && (reason === "ttl" || reason === "parked" || !!after && !!pos && after.split("-")[2] !== pos.split("-")[2]);
}

/** Keeps a listener's position before a frame that it has not handled. */
function fallBehind(listener: Listener, turn: Turn): void {
  if (listener.handlers && !listener.behind) listener.stored = turn.before;
  listener.behind = true;
  listener.gap = undefined;
}

function call(handlers: SubscriptionOptions, frame: Frame): unknown {
  switch (frame.type) {
    case undefined: return handlers.onMessage?.(frame as Message);
    case "gap": return handlers.onGap?.(frame as Gap);
    case "join": case "leave": return handlers.onPresence?.(frame as Presence);
  }
  return undefined;
}
