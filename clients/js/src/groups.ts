import { backoffMs } from "./backoff.js";
import { errorOf, failure } from "./errors.js";
import { isCurrent, type Audience, type Inbox, type Listener } from "./inbox.js";
import type { Options, Subscription, SubscriptionOptions } from "./api.js";
import type { Ask, Extension, Filling, Frame } from "./lines.js";
import { coversStore, missedAfter } from "./position.js";

const groupsMax = 1024; // of each kind in one request

/** The refusals of a group that may pass without any change in the user's rights. */
const passing = /^(group|keys|busy|no_presence)$/;

/** A GROUP@GPOS that a node accepts. A bad name would make it refuse the whole request. */
const wellFormed = /^[^\0-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff]+@([\da-f]{16})?$/u;

interface Group {
  name: string;
  /** The subscriptions, and the connection's own listener if `bind` was called. */
  holders: Set<Listener>;
  /** The subscriptions that came after the join, and wait for the group's last value. */
  latecomers: Listener[];
  /** Calls that wait for the node's answer. */
  waiting: ((error?: Error) => void)[];
  /** The position of the newest frame. The next request resumes from here. */
  received: string;
  /** The position of the last frame that was handed to listeners. A new subscription starts here. */
  handed: string;
  /** The node has confirmed the group on some connection. */
  joined?: boolean;
  /** Messages are missing, and the gap is still to be reported. */
  owesGap: boolean;
  /** A request without WebSocket has had the chance to join the group. */
  offered?: boolean;
  /** The current request leaves the group out, because it is postponed or its subscription token is not available. */
  deferred?: boolean;
  /** The node has refused the group for now, and the client waits before it asks again. */
  postponed?: boolean;
  /** Such refusals in a row. */
  failures: number;
  /** The connection's token was requested after the last refusal, so the next refusal is the application's decision. */
  judged?: boolean;
  /** A back end has removed the connection, and the node has not confirmed the group since. */
  removed?: boolean;
}

/** What the groups need from the connection. */
interface Link {
  ask: Ask;
  isOpen(): boolean;
  /** Resolves with true if the node has accepted a token that was requested after this call, or there is no token function. */
  refresh(refused: boolean, failures: number): Promise<boolean>;
  /** Replaces the connection's request. */
  reconnect(newToken?: boolean, refused?: boolean): void;
  /** Passes an error to the application. */
  report(error: Frame): void;
  /** Resolves with false only if the node confirms that a group has no stored messages after a position. */
  hasMissed(group: string, after: number): Promise<boolean>;
}

/** The groups that the application wants to be in, whatever happens to the connection, and their listeners. */
export class Groups {
  readonly #groups = new Map<string, Group>();
  readonly #removed = new Map<string, Group>(); // they return with a gap and their next message, if a back end adds the user again
  readonly #inbox: Inbox;
  readonly #own: Listener; // of the connection
  readonly #link: Link;
  readonly #rooms: Partial<Options> & Extension;
  #requested: Group[] = []; // by the current request, in its order
  readonly #unheld = new Set<string>(); // groups whose messages have arrived without a subscription
  readonly #refused = new Set<string>(); // the node counts the connection as unserved until it unsubscribes from these groups
  readonly #positions = new Map<string, string>(); // of broadcasts (""), and of the groups that have no subscription
  #retry?: ReturnType<typeof setTimeout>; // of all postponed groups, so that they share a request
  #closed = false;

  constructor(inbox: Inbox, handlers: Partial<Options> & Extension, link: Link) {
    this.#inbox = inbox;
    this.#own = { handlers, jobs: [], retries: new Set() };
    this.#link = link;
    this.#rooms = handlers;
  }

  bind(name: string): Promise<void> {
    return this.#hold(this.#group(name), this.#own);
  }

  unbind(name: string): void {
    this.#release(this.#removed.get(name) ?? this.#group(name), this.#own);
  }

  subscribe(name: string, handlers: SubscriptionOptions & Filling): Subscription {
    // A group's position covers only ordinary messages, so the connection's position follows it for stored messages.
    const group = this.#group(name), [pos, stored] = (handlers.pos ?? "").split("~");
    if (pos && !group.joined && !group.received) {
      group.received = group.handed = pos;
      this.#link.reconnect(); // only a request resumes
    }
    // Positions have no order, so a group cannot be resumed from two of them.
    const elsewhere = !!pos && pos !== group.handed;
    const behind = elsewhere || !!stored && stored !== this.#inbox.hold(this.#inbox.newest);
    const gap: Frame = { type: "gap", reason: "groups", groups: [name], ...!!pos && !elsewhere && { onlyStored: true } };
    const listener: Listener = { handlers, gap, gpos: pos || group.handed, behind, stored, jobs: [], retries: new Set() }; // eslint-disable-line @typescript-eslint/prefer-nullish-coalescing -- "" is no position
    const after = missedAfter(stored);
    if (after && handlers.onGap && !handlers.fills) listener.hasMissed = () => this.#link.hasMissed(name, after);
    const storedPos = (): string => listener.handlers && isCurrent(listener) ? listener.jobs[0]?.turn.before ?? this.#inbox.passed : listener.stored ?? "";
    if (group.joined && !group.removed && !group.postponed && !pos && handlers.onMessage) {
      group.latecomers.push(listener);
      if (group.latecomers.length === 1) this.#rejoin(group);
    }
    const ready = this.#hold(group, listener);
    if (listener.behind) ready.then(() => {
      this.#add(Object.assign(gap, { gpos: group.received }), () => [listener]);
    }, () => undefined);
    return {
      ready,
      get pos() { return listener.gpos && coversStore(storedPos()) ? `${listener.gpos}~${storedPos()}` : listener.gpos ?? ""; },
      close: () => {
        listener.stored = storedPos();
        listener.handlers = undefined;
        this.#release(group, listener);
      },
    };
  }

  /** Returns the parameters of a new request that concern groups. A WebSocket joins groups without a position by `bind`. */
  parameters(byRequest: boolean): string[] {
    const list: string[] = [];
    this.#requested = [];
    this.#unheld.clear();
    this.#refused.clear();
    for (const group of this.#groups.values()) {
      group.offered = byRequest;
      if (list.length === groupsMax || !wellFormed.test(`${group.name}@${group.received}`)) continue;
      const name = encodeURIComponent(group.name);
      const additions = !group.postponed && (byRequest || !!group.received) && (this.#rooms.additions?.(group.name) ?? "");
      group.deferred = byRequest ? additions === false : group.postponed;
      if (group.deferred) group.owesGap ||= group.joined ?? !!group.received; // the connection's position passes its stored messages
      if (additions === false || name.replace(/%../g, "_").length > 255) continue;
      list.push(`subscribe=${name}%40${group.received}${additions}${group.latecomers.length ? "&last_value=" + name : ""}`);
      this.#requested.push(group);
    }
    if (list.length && this.#requested.every(isJoining)) list.push("joining=1");
    if (list.length && byRequest) list.push("reasons=1");
    for (const [name, gpos] of [...this.#positions.set("", this.#positions.get("") ?? "")].slice(0, groupsMax)) {
      list.push("gpos=" + encodeURIComponent(`${name}@${gpos}`));
    }
    // Only onPresence needs a gap for missed join and leave frames.
    if (!this.#everybody().some(listener => listener.handlers?.onPresence)) list.push("gaps=lost");
    return list;
  }

  /** Acts on a `hello`: joins the groups that the request has not joined, and reports those that it has not resumed. */
  connected(subscribed?: number[], refused: Frame["refused"] = {}, nextPoll?: boolean): void {
    if (subscribed?.length === 0) return; // the node is about to refuse the login
    const joins = [], together = new Set([...this.#groups.values()].filter(group => !group.deferred));
    for (const group of together) {
      const index = this.#requested.indexOf(group), joined = subscribed?.[index];
      const reason = Object.keys(refused).find(each => refused[each]?.includes(index));
      if (nextPoll && joined === undefined && !group.received) continue; // reported at an earlier poll
      if (!joined || !group.received) {
        group.owesGap ||= group.joined ?? !!group.received;
        group.received = "";
        group.latecomers = []; // a new member gets the last value for all its listeners
      }
      if (joined) this.#settle(group, {});
      else if (joined === 0 && group.offered) this.#settle(group, { code: "group", reason, message: `the node refused the group (${reason}); see onError` });
      else if (!this.#rooms.needsToken?.(group.name)) joins.push(this.#join(group));
      else { // a subscription token can take any time, so this group gets a gap of its own
        together.delete(group);
        void this.#reportMissed([this.#join(group)], [group]);
      }
    }
    void this.#reportMissed(joins, [...together]);
  }

  /** Notes the group position of a frame, and queues the frame for its listeners. */
  receive(frame: Frame): void {
    const name = frame.group ?? "", removed = this.#removed.get(name);
    if (removed && !frame.type) {
      this.#removed.delete(name);
      this.#groups.set(name, removed);
      removed.owesGap = false;
      this.#gap("groups", [removed]);
    }
    const group = this.#groups.get(name);
    if (frame.type === "hello" && !frame.all_gpos) this.#positions.clear(); // this connection would not keep them current
    if (frame.gpos && !group) this.#positions.set(name, frame.gpos);
    else if (frame.gpos !== undefined || frame.reason === "removed") this.#positions.delete(name);
    if (frame.type === "gap" && name) {
      if (frame.reason === "removed") {
        if (group?.joined && !group.waiting.length) this.#settle(group, { ...frame, code: "removed" }); // else its join decides
        else this.#addTo([], { ...frame, groups: [name] });
        return;
      }
      if (frame.reason !== "replay") return; // a refusal, which the hello has reported, or a stale member list
      frame = { ...frame, groups: [name], gpos: frame.gpos ?? "" };
    }
    if (group) {
      group.received = frame.gpos ?? group.received;
      if (group.owesGap) delete frame.gpos; // a stored position must not pass the gap
      // After a gap, the last value is for all listeners.
      const latecomers = frame.retained || frame.type === "no_last" || frame.type === "gap" ? group.latecomers.splice(0) : [];
      if (frame.retained && latecomers.length) this.#add(frame, () => latecomers);
      else this.#addTo([group], frame);
    } else if (frame.type === "gap" && !name) {
      // A gap after the connection's position concerns no ordinary group messages, but may concern presence and stored messages.
      this.#add(frame, () => this.#everybody().filter(listener => !frame.after || coversStore(frame.after) || listener === this.#own || listener.handlers?.onPresence));
    } else {
      if (name && !frame.type) this.#unheld.add(name);
      this.#addTo([], frame);
    }
  }

  /** Binds the groups again that a renewed token has made the connection leave, so that the refusal becomes a gap. */
  recheck({ left, more }: Frame): void {
    const lost = [...this.#groups.values()].filter(group => group.joined && (more ?? left?.includes(group.name)));
    if (lost.length) void this.#reportMissed(lost.map(group => this.#join(group)), lost);
  }

  /** Rejects the calls that wait, and all later ones. */
  close(): void {
    this.#closed = true;
    clearTimeout(this.#retry);
    for (const group of this.#groups.values()) finish(group, failure("closed", `${group.name}: the connection is closed`));
  }

  #group(name: string): Group {
    return this.#groups.get(name) ?? { name, holders: new Set(), latecomers: [], waiting: [], failures: 0, received: "", handed: "", owesGap: false };
  }

  #wanted(group: Group): boolean {
    return !this.#closed && this.#groups.get(group.name) === group;
  }

  #hold(group: Group, holder: Listener): Promise<void> {
    group.holders.add(holder);
    // Without a connection, the user may have been removed meanwhile, and invited again.
    if (group.joined && !group.removed && this.#link.isOpen()) return Promise.resolve();
    this.#removed.delete(group.name); // the new holder replaces the subscriptions that the removal has ended
    this.#refused.delete(group.name);
    this.#groups.set(group.name, group);
    const promise = new Promise<void>((resolve, reject) => group.waiting.push(error => {
      // Only a refusal may count as an unhandled rejection: many callers do not wait for bind.
      if (error && this.#groups.has(group.name)) promise.catch(() => undefined);
      if (error) reject(error);
      else resolve();
    }));
    if (this.#closed) this.close();
    else if (group.waiting.length === 1) void this.#join(group);
    return promise;
  }

  #release(group: Group, holder: Listener): void {
    group.holders.delete(holder);
    if (group.holders.size) return;
    if (this.#removed.get(group.name) === group) this.#removed.delete(group.name);
    const refused = this.#refused.delete(group.name);
    if (!this.#wanted(group) && !refused) return;
    finish(group);
    this.#groups.delete(group.name);
    void this.#link.ask({ type: "unbind", group: group.name, keep_followed: true }).then(({ code }) => {
      if (!String(code).startsWith("no_") || !this.#requested.some(({ name }) => name === group.name)) return;
      if (group.received) this.#positions.set(group.name, group.received); // a token or a back end may keep the connection in the group
      this.#link.reconnect(); // the request holds the group
    });
  }

  /** Resolves with the code of the error, if there is one. */
  async #join(group: Group): Promise<Frame["code"]> {
    const last = this.#unheld.delete(group.name) || !!group.latecomers.length; // the node sends a member the last value only on request
    const bind = (): Promise<Frame> => this.#link.ask({ type: "bind", group: group.name, resume: true, ...last && { last } });
    let answer = await bind();
    if (this.#wanted(group) && this.#mayLift(group, answer)) {
      group.owesGap ||= !!group.joined;
      // No token of the connection makes up for a refused subscription token.
      const hasToken = !answer.reason && this.#rooms.onForbidden?.(group.name);
      group.judged = !hasToken && await this.#link.refresh(true, group.failures);
      if ((group.judged || hasToken) && this.#wanted(group)) answer = await bind();
    }
    if (answer.code === "no_connection" || !this.#wanted(group)) return answer.code;
    if (answer.code === "no_websocket" && !group.offered) {
      this.#link.reconnect(true, group.judged = !!group.failures); // a request cannot ask twice, so it takes a new token at once
      return "no_connection";
    }
    this.#settle(group, answer);
    return answer.code;
  }

  /** Reports whether a new token could lift a refusal. After a removal, only the application may ask for the group again. */
  #mayLift(group: Group, { code, reason }: Frame): boolean {
    if (reason === "removed" && group.waiting.length) return !!(this.#rooms.token ?? this.#rooms.needsToken?.(group.name));
    return (code === "forbidden" || reason === "forbidden") && !!this.#rooms.token;
  }

  /** Joins a group again. Without a WebSocket, that takes a new request. */
  #rejoin(group: Group): void {
    group.postponed = group.deferred = group.offered = false;
    void this.#reportMissed([this.#join(group)], [group]);
  }

  #postpone(group: Group, refusal: Frame): void {
    group.postponed = true;
    group.owesGap ||= !!group.joined;
    group.failures++;
    this.#retry ??= setTimeout(() => {
      this.#retry = undefined;
      for (const each of this.#groups.values()) if (each.postponed) this.#rejoin(each);
    }, backoffMs(group.failures) * (1 + Math.random()) / 2);
    if (!group.offered) this.#link.report(refusal); // after a request, the node sends an error itself
  }

  #settle(group: Group, { code, reason, message }: Frame): void {
    const refusal = { code, reason: reason ?? String(code), message: `${group.name}: ${message}` };
    const { judged } = group;
    group.judged = false;
    const hasToken = /forbidden|removed/.test(refusal.reason) && this.#rooms.onForbidden?.(group.name);
    if (passing.test(refusal.reason) || hasToken && reason !== "removed" || !judged && this.#mayLift(group, refusal)) {
      this.#postpone(group, refusal);
      return;
    }
    if (!code) {
      group.failures = 0;
      group.joined = true;
      group.removed = false;
    } else if (code !== "no_websocket") { // without a WebSocket, a later connection may still join it
      this.#groups.delete(group.name);
      this.#rooms.onEnded?.(group.name);
      if (group.joined && reason === "removed") {
        group.removed = true;
        group.received = ""; // a replay from this position would include the time outside the group
        this.#removed.set(group.name, group);
      } else {
        this.#refused.add(group.name);
      }
      if (group.joined) this.#gap(reason === "removed" ? reason : String(code), [group]);
    }
    finish(group, code ? errorOf(refusal) : undefined);
  }

  /** Reports one gap after the joins, so that a state that its handler fetches is not older than they are. */
  async #reportMissed(joins: Promise<Frame["code"]>[], groups: Group[]): Promise<void> {
    const codes = await Promise.all(joins);
    const missed = groups.filter(group => group.owesGap && !group.postponed && this.#wanted(group));
    // After "no_connection" the next connection reports the gap.
    if (!missed.length || codes.includes("no_connection")) return;
    this.#gap(codes.includes("no_websocket") ? "no_websocket" : "groups", missed);
    for (const group of missed) {
      group.owesGap = false;
      this.#addTo([group], { type: "position", gpos: group.received });
    }
  }

  #gap(reason: string, groups: Group[]): void {
    this.#addTo(groups, { type: "gap", reason, groups: groups.map(group => group.name) });
  }

  #addTo(groups: Group[], frame: Frame): void {
    this.#add(frame, () => {
      for (const group of groups) group.handed = frame.gpos ?? group.handed;
      return this.#listeners(groups);
    });
  }

  #add(frame: Frame, audience: Audience): void {
    this.#inbox.add(frame, audience, this.#everybody);
  }

  #listeners(groups: Group[]): Listener[] {
    return [...new Set([this.#own, ...groups.flatMap(group => [...group.holders])])];
  }

  readonly #everybody: Audience = () => this.#listeners([...this.#groups.values()]);
}

/** Reports whether a group does not rely on the connection's position: it is new, or each holder has a gap of its own. */
function isJoining(group: Group): boolean {
  return !group.joined && (!group.received || [...group.holders].every(holder => holder.behind && holder.gap));
}

function finish(group: Group, error?: Error): void {
  for (const done of group.waiting.splice(0)) done(error);
}
