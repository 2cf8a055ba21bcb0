import { backoffMs } from "./backoff.js";
import { rethrow, unhandled } from "./errors.js";
import type { Deletion, Gap, Message, Presence, SubscriptionOptions } from "./api.js";
import type { Frame, Tell } from "./lines.js";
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
  frame: Frame;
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
export interface Inbox {
  /** The position after the last frame that was handled. */
  pos: string;
  /** The position of the newest frame. */
  newest: string;
  /** The position of the last frame that was handed out, whether it was handled or not; see `hold`. */
  passed: string;
  /** Keeps a position before the user's messages that have reached no handler. Its part for groups still moves. */
  hold(pos: string): string;
  /** @param everybody gets the gap if too many frames wait */
  add(frame: Frame, audience: Audience, everybody: Audience): void;
  /** Calls no more handlers. */
  clear(): void;
}

/**
 * This is a closure and not a class, because its variables minify better than private fields.
 *
 * @param concurrent lets listeners pass each other
 * @param ack is called when pos may have moved
 * @param arrivals has the time at which each unfinished message has arrived, the oldest first
 * @param handled is called when the handlers have completed such a message
 * @param tell is called when a handler has failed
 */
export function newInbox(start: string, concurrent: boolean | undefined, ack: (urgent: boolean) => void,
  arrivals: Map<Frame, number>, handled: (arrival: number) => void, tell: Tell): Inbox {
  let waiting: [Frame, Audience][] = [];
  const due: [Listener, Job][] = []; // retries whose time has come
  let busy = false;
  let closed = false;
  const open = new Set<Turn>(); // the turns that pos must not pass, oldest first
  let stuck = false; // one of them stays for good, because its handler has failed or was missing
  let held: string | undefined; // the position before the first frame for the user that had no onMessage

  const hold = (pos: string): string => held === undefined ? pos : holdUser(held, pos);
  const inbox: Inbox = {
    pos: start,
    newest: start,
    passed: start,
    hold,
    add(frame, audience, everybody) {
      inbox.newest = frame.pos ?? inbox.newest;
      if (!frame.type) arrivals.set(frame, Date.now());
      if (waiting.push([frame, audience]) > most) {
        for (const [dropped] of waiting) arrivals.delete(dropped);
        waiting = [[{ type: "gap", reason: "overflow", pos: inbox.newest }, everybody]];
      }
      if (!busy) void work();
    },
    clear() {
      closed = true;
    },
  };

  async function work(): Promise<void> {
    busy = true;
    while (!closed) {
      for (let retry; (retry = due.shift());) await hand(...retry);
      const next = waiting.shift();
      if (!next) break;
      const [frame, audience] = next;
      const listeners = audience(), turn = begin(frame, listeners[0]?.handlers);
      for (const listener of listeners) {
        turn.pending++;
        const running = hand(listener, { frame, turn, failures: 0 });
        if (running) await running; // what comes at once is handled at once
      }
      inbox.passed = hold(frame.pos ?? inbox.passed);
      finish(turn);
    }
    busy = false;
  }

  /** @param own the connection's handlers */
  function begin(frame: Frame, own?: SubscriptionOptions): Turn {
    const forUser = frame.type ? concernsInbox(frame) && coversStore(inbox.newest) : !!frame.pos && !frame.group;
    const skipped = forUser && !own?.onMessage; // it waits for a page that shows the user's messages
    if (skipped) held ??= inbox.passed;
    // An overflow drops the user's messages too, so only the connection's handlers can make up for it.
    const seen = frame.reason === "overflow" ? !!own?.onGap && !!own.onMessage : !!frame.type || skipped;
    const turn: Turn = { frame, before: inbox.passed, pending: 1, hasPos: !!frame.pos, seen, failed: false, urgent: !!frame.ack_timeout };
    if (!stuck) open.add(turn);
    return turn;
  }

  /** Gives a listener a job. Returns a promise if the other listeners must wait for the job. */
  function hand(listener: Listener, job: Job): Promise<void> | undefined {
    if (listener.jobs.length > most) overflow(listener);
    listener.jobs.push(job);
    if (listener.jobs.length > 1) return undefined;
    const drained = drain(listener);
    return listener.jobs.length && !concurrent ? drained : undefined;
  }

  async function drain(listener: Listener): Promise<void> {
    for (let job; (job = listener.jobs[0]);) {
      const { frame, turn } = job;
      const needless = frame.onlyStored && await listener.hasMissed?.() === false;
      if (closed) return;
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
          retryLater(listener, job);
        } else {
          turn.failed = true;
          if (frame.gpos ?? turn.hasPos) fallBehind(listener, turn);
        }
        tell("handler", "error");
        rethrow(error);
      }
      listener.jobs.shift();
      if (isCurrent(listener)) listener.gpos = frame.gpos ?? listener.gpos;
      finish(turn);
    }
  }

  /** Schedules another call for a gap, unless the retry of an equal gap covers it. */
  function retryLater(listener: Listener, job: Job): void {
    if ([...listener.retries].some(other => other !== job && kindOf(other) === kindOf(job))) return;
    if (isCurrent(listener)) listener.stored = job.turn.before;
    listener.retries.add(job);
    job.turn.pending++;
    job.failures++;
    const timer: unknown = setTimeout(() => {
      due.push([listener, job]);
      if (!busy) void work();
    }, Math.random() * backoffMs(job.failures));
    (timer as { unref?(): void }).unref?.(); // a closed connection must not keep Node running
  }

  /** Replaces the frames that wait for one listener with a gap, which takes the turn of the first. */
  function overflow(listener: Listener): void {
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
      else finish(turn);
    }
  }

  function finish(turn: Turn): void {
    turn.pending--;
    if (turn.pending) return;
    const arrival = arrivals.get(turn.frame);
    arrivals.delete(turn.frame);
    if (arrival && turn.seen && !turn.failed) handled(arrival);
    if (turn.hasPos && (turn.failed || !turn.seen)) stuck = true;
    else open.delete(turn);
    const [oldest] = open;
    inbox.pos = oldest?.before ?? inbox.passed;
    ack(turn.urgent);
  }

  return inbox;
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
    case "deleted": return handlers.onDelete?.(frame as Deletion);
    case "join": case "leave": return handlers.onPresence?.(frame as Presence);
  }
  return undefined;
}
