// Rooms on top of the core: subscription tokens, member lists, publishing, and the connection's ID.
import { Answers } from "./answers.js";
import type { Answer } from "./api.js";
import { failure, rethrow } from "./errors.js";
import { fetchPage, type PageRequest, type Template } from "./history.js";
import { connect as connectCore, type Connection, type Message, type Options, type Subscription, type SubscriptionOptions } from "./index.js";
import { limiter } from "./limiter.js";
import type { Ask, Continuing, Extension, Filling, Frame, Tell } from "./lines.js";
import { RoomToken, type GetToken } from "./room-token.js";
import { Delivered, withHistory, withMissed } from "./views.js";

export type { Answer };
export { streamText, type SavedText, type TextOptions, type TextStream } from "./views.js";

const connectWaitMs = 2000; // for subscription tokens, before the connection opens without their groups
const gatherMs = 1000; // for further late tokens to share a new request
const outageMs = 5000; // without a subscription token, before the failure is reported
const commandsMax = 100; // in a second, apart from successful binds; a node closes the connection beyond 200 by default
const readsMax = 4; // of history at a time; a node allows 8
const idsMax = 32; // of earlier connections, whose own messages may still be replayed

/** A user in a presence group. `info` is the `member_info` claim of their token. */
export interface Member {
  user: string;
  info?: unknown;
}

export interface RoomOptions extends SubscriptionOptions {
  /**
   * Gets a subscription token for the group, at the join and after each reconnect. The token must last 30 s or more.
   * A failure is retried, and so is a token that the node refuses: then `refused` is true, so bypass any cache.
   * `null` joins without a token, which ends the subscription if no other right allows the group.
   */
  token?(signal?: AbortSignal, refused?: boolean): string | null | Promise<string | null>;
  /**
   * Receives all members of a presence group, sorted by `user`, after the join and after each change. It is called
   * at once, even while another handler runs. While the group is `crowded`, the list is empty.
   */
  onMembers?(members: Member[], crowded: boolean): void;
  /**
   * Receives the whole text of each streamed answer, after the join and whenever it has grown. It is called at once, even
   * while another handler runs. The finished answer then reaches `onMessage` as one message with the same `id`.
   */
  onAnswer?(answer: Answer): void;
  /**
   * Gives `onMessage` the group's stored messages before the live messages, and the missed ones after a gap. `onGap` is
   * still called if other messages may be missing, or the history is incomplete.
   * `ready` waits for the history, and rejects like `history`. A number begins with only so many of the newest messages.
   * With `pos`, the handlers also get the messages, edits and deletions since that position.
   */
  history?: boolean | number;
}

/** Stored messages of a group, oldest first. */
export interface HistoryPage {
  /** `seq` and `storeSeq` are both a message's position in the store. */
  messages: (Message & { seq: number })[];
  /** Ask again after the last `seq`. For the newest messages, or those `before` a `seq`, ask again before the first. */
  more: boolean;
  /** The store no longer has some of the messages after the position. */
  missed: boolean;
}

/** Without `after`, a page has the newest `n` messages, or the last `n` before a `seq`. */
export interface HistoryQuery {
  /** At most 1,000, and 64 by default. A page of large messages has fewer. */
  n?: number;
  before?: number;
  after?: number;
}

export interface Room extends Subscription {
  /** Fetches the group's stored messages by a query, after a `seq`, or from the oldest. Rejects like `up`, or with `forbidden` or `no_inbox`. */
  history(this: void, query?: HistoryQuery | number): Promise<HistoryPage>; // eslint-disable-line @typescript-eslint/no-invalid-void-type -- a method, so that the type of an earlier release still fits
  /**
   * Sends a message to the group's other connections, or with `echo` to all. Resolves when the node has it. Rejects
   * like `up`, or with `forbidden` or `rate`.
   */
  readonly publish: (event: string, data: unknown, options?: { echo?: boolean }) => Promise<void>;
}

export interface RoomConnection extends Connection {
  /** Names the current connection for a message's `except`. Undefined until the first connection is open. */
  readonly id: string | undefined;
  subscribe(this: void, group: string, options: RoomOptions): Room; // eslint-disable-line @typescript-eslint/no-invalid-void-type -- a method, so that the type of an earlier release still fits
}

/** What the subscriptions to one group share. */
interface Group {
  subscribers: Set<{ options: RoomOptions }>;
  token: RoomToken;
  /** Undefined until a list has come. */
  members?: Map<string, Member>;
  /** The list is whole, and no join or leave has been missed. */
  complete?: boolean;
  crowded?: boolean;
  /** A request has asked for the text so far of the open answers, and no chunk has been missed since. */
  hasAnswers?: boolean;
  /** Requests without WebSocket leave the group out until its token is available. */
  deferred?: boolean;
  /** A refusal or a removal has ended these subscriptions. */
  ended?: boolean;
}

const wantsList = (group: Group): boolean => [...group.subscribers].some(({ options }) => !!options.onMembers);

const wantsAnswers = (group: Group): boolean => [...group.subscribers].some(({ options }) => !!options.onAnswer);

/** A WebSocket's request has only the groups with a position. A group gets that from a join or from a subscriber. */
const mayResume = (group: Group): boolean => group.token.text !== undefined || [...group.subscribers].some(({ options }) => !!options.pos);

function tell(group: Group, subscribers = [...group.subscribers]): void {
  if (!group.complete || !group.members) return;
  const members = [...group.members.values()].sort((a, b) => a.user < b.user ? -1 : 1);
  for (const subscriber of subscribers) {
    try {
      if (group.subscribers.has(subscriber)) subscriber.options.onMembers?.(members, !!group.crowded);
    } catch (error) {
      rethrow(error);
    }
  }
}

function tellAnswer(group: Group, answer: Answer, subscribers = [...group.subscribers]): void {
  for (const subscriber of subscribers) {
    try {
      if (group.subscribers.has(subscriber)) subscriber.options.onAnswer?.(answer);
    } catch (error) {
      rethrow(error);
    }
  }
}

/** Returns the token function of the newest subscriber that has one. */
function sourceOf(group?: Group): GetToken | undefined {
  const options = [...group?.subscribers ?? []].reverse().find(subscriber => !!subscriber.options.token)?.options;
  return options && ((signal, refused) => options.token?.(signal, refused));
}

/** The token outlasts the subscriber that has supplied it. */
async function tokenOf(group: Group): Promise<string | null | undefined> {
  const source = sourceOf(group);
  return source ? group.token.get(source) : group.token.text;
}

/** Waits until the requests for the groups' tokens have ended, but not for long. The late requests continue. */
async function awaitTokens(groups: Group[]): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  await Promise.race([Promise.allSettled(groups.map(tokenOf)), new Promise(resolve => { timer = setTimeout(resolve, connectWaitMs); })]);
  clearTimeout(timer);
}

class Rooms {
  readonly groups = new Map<string, Group>();
  readonly answers = new Answers(answer => {
    const group = this.groups.get(answer.group);
    if (group) tellAnswer(group, answer);
  }, name => { this.requestAnswers(name); });
  ask!: Ask;
  reconnect!: () => void;
  tell!: Tell;
  /** Stands for the open WebSocket; undefined without one. */
  socket?: object;
  /** The latest request without a WebSocket. */
  template?: Template;
  #byRequest = false;
  #polls = false;
  #gathering?: ReturnType<typeof setTimeout>;
  readonly #turns = new Map<string, Promise<unknown>>(); // by group: its last bind or unbind, until that is sent
  readonly #askedAnswers = new Set<Group>(); // by the latest poll
  readonly #commands = limiter(commandsMax);
  readonly #reads = limiter(readsMax);

  /** @param ids of this client's connections, the newest first */
  constructor(readonly ids: string[], readonly report: (error: Error & { code: string }) => void) {}

  readonly prepare = (byRequest: boolean, pollSeconds: number): Promise<void> => {
    this.#byRequest = byRequest;
    this.#polls = !!pollSeconds;
    return awaitTokens([...this.groups.values()].filter(group => !group.deferred && (byRequest || mayResume(group))));
  };

  /** Returns the parameters for a group's token and list. A poll would end at once with each list. */
  readonly additions = (name: string): string | false => {
    const group = this.groups.get(name);
    if (!group) return "";
    if (sourceOf(group) && !group.token.valid) {
      if (this.#byRequest) void this.#defer(name, group); // a WebSocket joins by a command
      return false;
    }
    const token = group.token.text, list = wantsList(group) && !(this.#polls && group.complete);
    const answers = this.#polls && wantsAnswers(group) && !group.hasAnswers; // other transports get them at each join
    if (answers) this.#askedAnswers.add(group);
    return (token ? "&subscription_token=" + encodeURIComponent(`${name}@${token}`) : "") + (list ? "&members=" + encodeURIComponent(name) : "") +
      (answers ? "&last_value=" + encodeURIComponent(name) : "");
  };

  /** Asks the node for the text so far of a group's open answers, which comes with the last value. */
  requestAnswers(name: string): void {
    const group = this.groups.get(name);
    if (!group || !wantsAnswers(group)) return;
    group.hasAnswers = false;
    if (this.socket) void this.membership({ type: "bind", group: name, last: true });
    else if (this.#byRequest && !this.#polls) queueMicrotask(this.reconnect);
  }

  /** Notes that the node has refused a group, and reports whether a subscriber can supply a better token. */
  readonly refuse = (name: string): boolean => {
    const group = this.groups.get(name);
    group?.token.refuse();
    return !!group?.token.text && !!sourceOf(group);
  };

  /** Forgets the ended subscriptions to a group, so that their tokens do not decide on a new one. */
  dropEnded(name: string): void {
    const group = this.groups.get(name);
    if (!group?.ended) return;
    this.groups.delete(name);
    group.token.close();
  }

  /** Waits for the token of a group that requests leave out, and then reconnects. */
  async #defer(name: string, group: Group): Promise<void> {
    if (group.deferred) return;
    const wanted = (): boolean => this.groups.get(name) === group;
    group.deferred = true;
    await this.#extras(name, wanted);
    group.deferred = false;
    if (!wanted()) return;
    const reconnect = (): void => {
      clearTimeout(this.#gathering);
      this.#gathering = undefined;
      if (this.#byRequest) this.reconnect();
    };
    if ([...this.groups.values()].some(other => other.deferred)) this.#gathering ??= setTimeout(reconnect, gatherMs);
    else reconnect();
  }

  /** Reads a page of a group's history on any transport. */
  async history(name: string, request: PageRequest): Promise<Frame> {
    const release = await this.#reads();
    try {
      const answer = await this.#send({ type: "history", group: name, ...request, times: true }, await this.#commands());
      const group = this.groups.get(name);
      if (answer.code !== "no_websocket" || !this.template || !group) return answer;
      await awaitTokens([group]);
      return await fetchPage(this.template, name, group.token.text, request);
    } finally {
      release();
    }
  }

  /** Sends a command that holds a place in `#commands`, and keeps the place for as long as the node counts the command. */
  async #send(command: { type: string } & Record<string, unknown>, release: () => void): Promise<Frame> {
    const answer = await this.ask(command);
    const free = answer.code ? answer.code === "no_connection" || answer.code === "no_websocket" : command.type === "bind";
    if (free) release();
    else setTimeout(release, 1000);
    return answer;
  }

  /** Forgets all groups, and aborts the requests for their tokens. */
  close(): void {
    for (const group of this.groups.values()) group.token.close();
    this.groups.clear();
    this.socket = undefined;
    clearTimeout(this.#gathering);
  }

  /** Marks the lists as stale while the connection polls, so that the next poll requests them. */
  expireLists(): void {
    if (this.#polls) for (const group of this.groups.values()) group.complete = false;
  }

  /** Returns a value that changes when a bind or unbind of a group starts. */
  binds(name: string): unknown {
    return this.#turns.get(name);
  }

  /** Sends the binds and unbinds of a group in their order, although a bind may wait for its token. */
  readonly membership: Ask = async command => {
    const { type, group: name } = command as { type: string; group: string };
    const { socket } = this;
    if (!socket) return this.ask(command);
    const turn = Promise.resolve(this.#turns.get(name)).then(async () => {
      const more = type === "bind" ? await this.#extras(name, () => socket === this.socket) : {};
      const release = await this.#commands();
      if (socket === this.socket) return { answer: this.#send({ ...command, ...more, type }, release) };
      release();
      return { answer: { code: "no_connection" } };
    });
    this.#turns.set(name, turn);
    const { answer } = await turn;
    if (this.#turns.get(name) === turn) this.#turns.delete(name);
    const frame: Frame = await answer;
    if (frame.code === "forbidden" || frame.reason === "removed") this.refuse(name);
    return frame;
  };

  async #extras(name: string, wanted: () => boolean): Promise<object> {
    const began = Date.now();
    for (let tries = 0, group; (group = this.groups.get(name)) && wanted(); tries++) {
      try {
        return { token: await tokenOf(group), members: wantsList(group) };
      } catch (error) {
        if (!wanted() || this.groups.get(name) !== group) continue;
        this.report(failure("token", `${name}: cannot get a subscription token: ${error}`));
        if (Date.now() - began >= outageMs) this.tell("subscribe", "error", Date.now() - began);
        await new Promise(resolve => setTimeout(resolve, Math.random() * Math.min(10_000, 1000 * 2 ** tries)));
      }
    }
    return {};
  }

  readonly frame = (frame: Frame): void => {
    const { type, user = "", info } = frame, group = this.groups.get(frame.group ?? "");
    if (group && !type) group.ended = false; // a back end has added the user again
    if (!type || type === "chunk") this.answers.add(frame);
    if (type === "hello") {
      for (const asked of this.#askedAnswers) asked.hasAnswers = true;
      this.#askedAnswers.clear();
      this.ids.unshift(`${frame.epoch}/${frame.conn}`);
      this.ids.splice(idsMax);
      this.socket = this.#byRequest ? undefined : {};
    } else if (frame.except && this.ids.includes(frame.except)) {
      frame.type = "position"; // no handler gets it, but its position counts
    } else if (type === "gap") {
      this.expireLists();
      if (frame.reason === "removed") group?.token.refuse(); // an invitation comes with a new one
    } else if (type === "members" && group) {
      const members = group.members = frame.append && group.members ? group.members : new Map<string, Member>();
      for (const member of frame.members ?? []) members.set(member.user, member);
      group.complete = !frame.more;
      group.crowded = frame.crowded;
      tell(group);
    } else if ((type === "join" || type === "leave") && group?.members) {
      if (type === "join") group.members.set(user, info === undefined ? { user } : { user, info });
      else group.members.delete(user);
      tell(group);
    }
  };
}

/** Connects like the core's `connect`. The connection's subscriptions have the features of rooms. */
export function connect(url: string, options: Partial<Options> = {}): RoomConnection {
  const earlier: { ids?: string[] } = (options as Continuing).view ?? {};
  earlier.ids ??= [];
  const inheritedId = earlier.ids[0];
  const rooms = new Rooms(earlier.ids, error => {
    try {
      (options.onError ?? console.error)(error);
    } catch (thrown) {
      rethrow(thrown);
    }
  });
  const extended: Partial<Options> & Extension = {
    ...options,
    get onMessage() { return options.onMessage; }, // a hook's handler can come and go
    get onPresence() { return options.onPresence; },
    get onDelete() { return options.onDelete; },
    fetch(address, init) {
      const send = options.fetch ?? fetch, url = address as string;
      if (!init?.keepalive) rooms.template = { fetch: send, url, init }; // not a report, or a request in place of a command
      return send(url, init);
    },
    // The rights behind a refused token may have changed for the subscription tokens too.
    onRefused() {
      for (const group of rooms.groups.values()) group.token.expire();
    },
    onState(state, why) {
      if (state !== "open") {
        rooms.socket = undefined;
        rooms.expireLists(); // the gap for a list may have been lost
      }
      if (state === "closed") rooms.close();
      options.onState?.(state, why);
      if (state === "closed" && why?.code && !options.onState) rooms.report(failure("closed", why.reason));
    },
    onFrame: rooms.frame,
    onForbidden: rooms.refuse,
    onEnded(name) {
      const group = rooms.groups.get(name);
      if (group) group.ended = true;
    },
    prepare: rooms.prepare,
    additions: rooms.additions,
    needsToken: name => !!sourceOf(rooms.groups.get(name)),
    extend(ask, reconnect, tell) {
      rooms.tell = tell;
      rooms.reconnect = reconnect;
      rooms.ask = ask;
      return rooms.membership;
    },
  };
  const core = connectCore(url, extended);
  let closed = false;

  function subscribe(name: string, handlers: RoomOptions): Room {
    if (!handlers.onMessage) return join(name, handlers);
    // A view that was closed before it had a group position has missed nothing that its history lacks.
    const pos = handlers.history && handlers.pos?.startsWith("~") ? undefined : handlers.pos;
    const wrapped = (wrappers: SubscriptionOptions): Room => join(name, { ...handlers, ...wrappers, pos, fills: true });
    const isOwn = (message: Frame): boolean => rooms.ids.includes(message.except ?? "");
    // The part after "~" is the connection's position, EPOCH-N-USER-GROUPS.
    const storeSeq = Number(handlers.pos?.split("~")[1]?.split("-")[3]) || 0;
    if (handlers.history) {
      const view: { delivered?: Delivered } = (handlers as Continuing).view ?? {};
      view.delivered ??= new Delivered(name);
      return withHistory(wrapped, handlers, () => closed, isOwn, view.delivered, storeSeq);
    }
    if (!storeSeq) return join(name, handlers);
    return withMissed(wrapped, handlers, () => closed, {
      after: storeSeq,
      read: after => read(name, { after, resume: true, changes: true }),
      isOwn,
    });
  }

  async function read(name: string, request: PageRequest): Promise<HistoryPage> {
    if (core.state === "closed") throw failure("closed", `${name}: the connection is closed`);
    const { code, message, messages, more, missed } = await rooms.history(name, request);
    if (code) throw failure(String(code), String(message));
    return { messages, more, missed } as HistoryPage;
  }

  function join(name: string, handlers: RoomOptions & Filling): Room {
    rooms.dropEnded(name);
    const group = rooms.groups.get(name) ?? { subscribers: new Set(), token: new RoomToken() }, subscriber = { options: handlers };
    rooms.groups.set(name, group);
    group.subscribers.add(subscriber);
    if (handlers.token && group.token.text === null) group.token.expire(); // another subscriber's no
    const binds = rooms.binds(name), subscription = core.subscribe(name, handlers);
    if (handlers.onMembers && group.complete) queueMicrotask(() => { tell(group, [subscriber]); });
    if (handlers.onAnswer) queueMicrotask(() => { for (const answer of rooms.answers.open(name)) tellAnswer(group, answer, [subscriber]); });
    if (handlers.onAnswer && rooms.answers.lacksText(name)) rooms.requestAnswers(name);
    // The connection may be in the group already, without this subscription's token or list.
    const lacks = handlers.token && !group.token.text || handlers.onMembers && !group.members; // eslint-disable-line @typescript-eslint/prefer-nullish-coalescing -- these are conditions
    if (lacks && rooms.socket && rooms.binds(name) === binds) void rooms.membership({ type: "bind", group: name }).then(({ code, message }) => {
      if (code && code !== "no_connection") rooms.report(failure(String(code), `${name}: ${message}`));
    });
    const close = (): void => {
      if (group.subscribers.delete(subscriber) && !group.subscribers.size) {
        if (rooms.groups.get(name) === group) {
          rooms.groups.delete(name);
          rooms.answers.forget(name);
        }
        group.token.close();
      }
      subscription.close();
    };
    return {
      ready: subscription.ready,
      get pos() { return subscription.pos; },
      close,
      async history(query) {
        await subscription.ready;
        const request = typeof query === "object" ? query : { after: query };
        const unknown = Object.keys(request).find(key => !/^(n|before|after|changes)$/.test(key));
        if (unknown) throw failure("bad_field", `unknown option ${unknown}: use n, before or after`);
        const invalid = Object.entries(request).find(([key, value]) => key !== "changes" && value !== undefined && !Number.isInteger(value));
        if (invalid) throw failure("bad_field", `${invalid[0]} must be a whole number`);
        const page = await read(name, request);
        return { ...page, messages: page.messages.map(message => ({ storeSeq: message.seq, ...message })) };
      },
      async publish(event, data, { echo } = {}) {
        const { code, message } = await rooms.ask({ type: "publish", group: name, event, data: data ?? null, echo });
        if (code) throw failure(String(code), String(message));
      },
    };
  }

  return {
    unbind: core.unbind, up: core.up, check: core.check, subscribe,
    bind(name) {
      rooms.dropEnded(name);
      return core.bind(name);
    },
    get state() { return core.state; },
    get pos() { return core.pos; },
    get id() { return rooms.ids[0] === inheritedId ? undefined : rooms.ids[0]; },
    close() {
      closed = true;
      rooms.close();
      core.close();
    },
  };
}
