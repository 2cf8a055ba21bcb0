// The public types of the core.

/**
 * - `connecting`: on the way, `open`: messages arrive,
 * - `waiting`: for the next attempt, which comes by itself,
 * - `closed`: for good, since a back end has disconnected or banned the user, there is no token or cookie, or the user has changed.
 */
export type State = "connecting" | "open" | "waiting" | "closed";

/** Why there is no connection. */
export interface Why {
  /** Close code, as in docs/protocol.md; 1006 if the line just broke. */
  code?: number;
  /** For people who look for the cause, not for programs. */
  reason: string;
  /** Milliseconds until the next attempt. */
  retryMs?: number;
}

export interface Message {
  /** What was published. */
  data: unknown;
  /** To whom; neither for a message to everybody. */
  user?: string;
  group?: string;
  /** As published, if it was. */
  id?: string;
  /** The event name, if the publisher gave one. */
  event?: string;
  /** The user whose client published the message, or an author that the back end named. */
  from?: string;
  /** This is the group's last value, sent because the client has joined. */
  retained?: boolean;
  /** This is a streamed answer that its back end has abandoned or cancelled. */
  incomplete?: boolean;
  /** The position of a stored group message, as in its history. */
  storeSeq?: number;
  /** When the store accepted a stored message, in milliseconds since 1970. Other messages have no time. */
  time?: number;
  /** This is a new version of the stored message with this `id`, `storeSeq` and `time`. The client may never have had that message. */
  replaced?: boolean;
  /** When the store accepted that version. */
  edited?: number;
}

/** A back end has deleted one message, or `all` messages, of a user or group. The client may never have had them. */
export interface Deletion {
  user?: string;
  group?: string;
  id?: string;
  /** These two are those of a message without an `id`. */
  storeSeq?: number;
  time?: number;
  all?: boolean;
  /** When the messages were deleted, in milliseconds since 1970. A message with a later `time` stays. */
  upto: number;
}

/** A streamed answer, as far as it has come. */
export interface Answer {
  /** Also that of the message which the finished answer becomes. */
  id: string;
  group: string;
  /** The whole text so far. */
  text: string;
  /** This is the last call for the answer. */
  done: boolean;
  /** The back end has abandoned or cancelled the answer. */
  incomplete?: boolean;
  /** The back end has deleted the answer, so its text is empty. No message follows. */
  deleted?: boolean;
  event?: string;
  from?: string;
}

/** Messages are missing: fetch anew what they would have told. */
export interface Gap {
  /**
   * One word, as in docs/protocol.md, or, of what `groups` were sent: `groups` if they could not be resumed,
   * `no_websocket` if they cannot be joined either until a connection has a WebSocket.
   */
  reason: string;
  /** How many, if that is known. */
  count?: number;
  /** Only messages to these groups. */
  groups?: string[];
}

/** Somebody has joined a group that you are in too, or has left it. */
export interface Presence {
  type: "join" | "leave";
  group: string;
  user: string;
  /** The `member_info` claim of the user's token. */
  info?: unknown;
  /** The user has joined before, and only their info has changed. */
  update?: boolean;
}

/** An error from the client or the node. docs/reference/clients.md lists the codes. */
export interface PushError extends Error {
  code: string;
  /** Why the node refused a group, such as `forbidden`. Without a WebSocket, `code` is `group` for every refusal. */
  reason?: string;
}

/**
 * Handlers are called one after the other. If a handler returns a promise, up to 1,000 messages wait
 * until it settles; beyond them there is a gap. An error that a handler throws is uncaught, as with
 * any event, and the next message comes. The failed message is not acknowledged: `pos` stays before it.
 * The same holds for a message that no `onMessage` receives. A failed `onGap` is called again until it succeeds.
 */
export interface Options {
  /**
   * Gets a token, for the first connection and whenever the last one has ended or is about to.
   * What it throws is tried again later, and so is an empty result; only `null` means that the user has left.
   * If `refused` is true, the last token will not do, so bypass any cache.
   */
  token?(signal: AbortSignal, refused?: boolean): string | null | Promise<string | null>;
  /**
   * Takes the place of `token` if the token is in a cookie. It has your back end set a new cookie, before the first
   * connection and whenever the node has refused the last one. What it throws is tried again later; `false` means
   * that the user has left.
   */
  refreshCookie?(signal: AbortSignal): unknown;
  /** Receives all messages of the connection, including those that subscriptions receive. */
  onMessage(message: Message): unknown;
  onGap?(gap: Gap): unknown;
  onPresence?(presence: Presence): unknown;
  /** Called in order with the messages. A client that was offline gets the call when it resumes. */
  onDelete?(deletion: Deletion): unknown;
  /**
   * Receives the errors that belong to no call or that the client retries, such as a refused login, a group
   * that was not joined, or a token that could not be renewed. The default is `console.error`.
   */
  onError?(error: PushError): void;
  /** Called at once when the state changes; not for `close()`. Without it, a ban goes to `onError`, with the code `closed`. */
  onState?(state: State, why?: Why): void;
  /**
   * Gives each subscription, and the connection's own handlers, a queue of their own. A slow or hanging handler then
   * holds up only its own later messages, and the acknowledgements.
   */
  concurrent?: boolean;
  /** Where to go on: the `pos` of an earlier connection of the same user. */
  pos?: string;
  /**
   * An address of your application, to which the client posts a report of its failure while it has no WebSocket, and of
   * a sample of its logins. Pass the body to `report` of `pushfleet/backend` there. Without it, a failure is reported to
   * the gateway, which may be out of reach.
   */
  reportUrl?: string;
  /** Where there is no global one, as in Node 20: that of the module `ws`. Without any, requests do. */
  WebSocket?: SocketClass;
  fetch?: typeof fetch;
  /** `"include"` sends cookies with requests to another origin. A WebSocket always sends them. */
  credentials?: "include" | "same-origin" | "omit";
}

/** The handlers of a subscription. They run one at a time with the connection's handlers, unless it is `concurrent`. */
export interface SubscriptionOptions extends Partial<Pick<Options, "onMessage" | "onGap" | "onPresence" | "onDelete">> {
  /** Where to resume: the `pos` of an earlier subscription to the same group. An open connection reconnects for it. */
  pos?: string;
}

/** One subscriber's share of a group. */
export interface Subscription {
  /** Settles like the promise of `bind`. */
  readonly ready: Promise<void>;
  /** The group's position after the last message that this subscription has handled; empty until it is known. */
  readonly pos: string;
  /** Stops the handlers. The client leaves the group when no subscription and no `bind` holds it any more. */
  readonly close: () => void;
}

/** The part of a WebSocket that is used. */
export type SocketClass = new (url: string, protocols: string[]) => {
  /* eslint-disable @typescript-eslint/no-explicit-any -- event types differ between browsers and modules */
  onopen?: ((event: any) => void) | null;
  onmessage: ((event: any) => void) | null;
  onclose: ((event: any) => void) | null;
  onerror: ((event: any) => void) | null;
  /* eslint-enable */
  send(text: string): void;
  close(): void;
};

/** Its functions can be passed on by themselves, as to an effect of React. */
export interface Connection {
  readonly state: State;
  /** Position behind the last message that was handled. Keep it to go on after a reload. */
  readonly pos: string;
  /**
   * Joins a group, and resumes it after each reconnect. Resolves when messages to the group arrive, so
   * fetch the earlier state then. Rejects with a `PushError` if even a new token does not allow the
   * group, if its name is invalid, or if the connection is closed. Other refusals go to `onError`, and are retried.
   */
  readonly bind: (group: string) => Promise<void>;
  /** Undoes `bind`. Subscriptions to the group continue. */
  readonly unbind: (group: string) => void;
  /** Joins a group like `bind`, with handlers of its own. Any number of subscriptions can share a group. */
  readonly subscribe: (group: string, options: SubscriptionOptions) => Subscription;
  /**
   * Sends something to the back end (`pushfleetd --events-url`). Resolves when the node has it. Rejects when
   * there is no open WebSocket, the node refuses it, or the line ends before its answer: then nobody knows.
   */
  readonly up: (data: unknown) => Promise<void>;
  /** Connects now if it waits, and sees whether the line is alive if it is open. */
  readonly check: () => void;
  /** Ends it. No handler is called afterwards. */
  readonly close: () => void;
}
