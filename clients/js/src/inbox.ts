import { backoffMs } from "./backoff.js";
import { rethrow, unhandled } from "./errors.js";
import type { Gap, Message, Presence, SubscriptionOptions } from "./api.js";
import type { Frame } from "./lines.js";
import { concernsInbox, coversStore, holdUser } from "./position.js";

const most = 1000; // that wait for a handler

/** The handlers of the connection or of a subscription. */
export interface Listener {
  /** Unset when the subscription is closed. */
  handlers?: SubscriptionOptions;
  /** The group's position after the last frame that the handlers have finished. */
  gpos?: string;
  /** The listener has not handled some earlier frame, so its position must not advance. */
  behind?: boolean;
  /** The connection's position up to which the listener is complete, while it is not current, or closed. */
  stored?: string;
  /** The gap that ends `behind`, once the handlers have finished it. */
  gap?: Frame;
  /** Asks the node whether a gap that concerns only stored messages stands for any. */
  hasMissed?(): Promise<boolean>;
  /** The frames that the handlers have not finished, the running one first. */
  jobs: Job[];
  /** The gaps whose handler has failed and will be called again, oldest first. They hold the positions. */
  retries: Set<Job>;
}

/** Reports whether a listener has handled all frames before its jobs. */
export const isCurrent = (listener: Listener): boolean => !listener.behind && !listener.retries.size;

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
  failures: number;
}

/** Returns the listeners of a frame when its turn has come. */
export type Audience = () => Listener[];

/** Hands frames out in order. A promise holds up the later frames of its listener, or of all listeners. */
export class Inbox {
  #waiting: [Frame, Audience][] = [];
  readonly #due: [Listener, Job][] = []; // retries whose time has come
  #busy = false;
  #closed = false;
  readonly #open = new Set<Turn>(); // the turns that pos must not pass, oldest first
  #stuck = false; // one of them stays for good, because its handler has failed or was missing
  #held?: string; // the position before the first frame for the user that had no onMessage
  /** The position after the last frame that was handled. */
  declare pos: string;
  /** The position of the newest frame. */
  declare newest: string;
  /** The position of the last frame that was handed out, whether it was handled or not; see `hold`. */
  declare passed: string;

  readonly #concurrent: boolean;
  readonly #ack: (urgent: boolean) => void;

  /**
   * @param concurrent lets listeners pass each other
   * @param ack is called when pos may have moved
   */
  constructor(pos: string, concurrent: boolean, ack: (urgent: boolean) => void) {
    this.#concurrent = concurrent;
    this.#ack = ack;
    this.pos = this.newest = this.passed = pos;
  }

  /** Keeps a position before the user's messages that have reached no handler. Its part for groups still moves. */
  hold(pos: string): string {
    return this.#held === undefined ? pos : holdUser(this.#held, pos);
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
    while (!this.#closed) {
      for (let retry; (retry = this.#due.shift());) await this.#hand(...retry);
      const next = this.#waiting.shift();
      if (!next) break;
      const [frame, audience] = next;
      const listeners = audience(), turn = this.#begin(frame, listeners[0]?.handlers);
      for (const listener of listeners) {
        turn.pending++;
        const running = this.#hand(listener, { frame, turn, failures: 0 });
        if (running) await running; // what comes at once is handled at once
      }
      this.passed = this.hold(frame.pos ?? this.passed);
      this.#finish(turn);
    }
    this.#busy = false;
  }

  /** @param own the connection's handlers */
  #begin(frame: Frame, own?: SubscriptionOptions): Turn {
    const forUser = frame.type ? concernsInbox(frame) && coversStore(this.newest) : !!frame.pos && !frame.group;
    const skipped = forUser && !own?.onMessage; // it waits for a page that shows the user's messages
    if (skipped) this.#held ??= this.passed;
    // An overflow drops the user's messages too, so only the connection's handlers can make up for it.
    const seen = frame.reason === "overflow" ? !!own?.onGap && !!own.onMessage : !!frame.type || skipped;
    const turn: Turn = { before: this.passed, pending: 1, hasPos: !!frame.pos, seen, failed: false, urgent: !!frame.ack_timeout };
    if (!this.#stuck) this.#open.add(turn);
    return turn;
  }

  /** Gives a listener a job. Returns a promise if the other listeners must wait for the job. */
  #hand(listener: Listener, job: Job): Promise<void> | undefined {
    if (listener.jobs.length > most) this.#overflow(listener);
    listener.jobs.push(job);
    if (listener.jobs.length > 1) return undefined;
    const drained = this.#drain(listener);
    return listener.jobs.length && !this.#concurrent ? drained : undefined;
  }

  async #drain(listener: Listener): Promise<void> {
    for (let job; (job = listener.jobs[0]);) {
      const { frame, turn } = job;
      const needless = frame.onlyStored && await listener.hasMissed?.() === false;
      if (this.#closed) return;
      const { handlers } = listener;
      try {
        const receives = !frame.type && !!handlers?.onMessage;
        let result = handlers ? !needless && call(handlers, frame) : unhandled;
        if ((result as Partial<Promise<unknown>> | undefined)?.then) result = await result;
        listener.retries.delete(job);
        if (result === unhandled) {
          fallBehind(listener, turn);
        } else {
          turn.seen ||= receives;
          if (frame === listener.gap) listener.behind = false;
        }
      } catch (error) {
        if (frame.type === "gap") {
          this.#retryLater(listener, job);
        } else {
          turn.failed = true;
          if (frame.gpos ?? turn.hasPos) fallBehind(listener, turn);
        }
        rethrow(error);
      }
      listener.jobs.shift();
      if (isCurrent(listener)) listener.gpos = frame.gpos ?? listener.gpos;
      this.#finish(turn);
    }
  }

  /** Schedules another call for a gap, unless the retry of an equal gap covers it. */
  #retryLater(listener: Listener, job: Job): void {
    if ([...listener.retries].some(other => other !== job && kindOf(other) === kindOf(job))) return;
    if (isCurrent(listener)) listener.stored = job.turn.before;
    listener.retries.add(job);
    job.turn.pending++;
    job.failures++;
    const timer: unknown = setTimeout(() => {
      this.#due.push([listener, job]);
      if (!this.#busy) void this.#work();
    }, Math.random() * backoffMs(job.failures));
    (timer as { unref?(): void }).unref?.(); // a closed connection must not keep Node running
  }

  /** Replaces the frames that wait for one listener with a gap, which takes the turn of the first. */
  #overflow(listener: Listener): void {
    const { handlers, jobs } = listener, gap: Frame = { type: "gap", reason: "overflow" };
    let first: Turn | undefined;
    for (const job of jobs.splice(1)) {
      const { frame, turn } = job;
      listener.retries.delete(job);
      first ??= turn;
      first.hasPos ||= turn.hasPos;
      gap.gpos = frame.gpos ?? gap.gpos;
      if (frame === listener.gap) listener.gap = gap;
      if (handlers?.onMessage) {
        turn.seen = true;
        turn.failed ||= !handlers.onGap;
      }
      if (turn === first) jobs.push({ frame: gap, turn, failures: 0 });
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

const kindOf = ({ frame }: Job): string => String([frame.reason, frame.groups]);

/** Keeps a listener's position before a frame that it has not handled. */
function fallBehind(listener: Listener, turn: Turn): void {
  if (listener.handlers && isCurrent(listener)) listener.stored = turn.before;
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
