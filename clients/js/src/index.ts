import { Client } from "./client.js";

/**
 * - `connecting`: on the way, `open`: messages arrive,
 * - `waiting`: for the next attempt, which comes by itself,
 * - `closed`: for good, since the node has said so or there is no token.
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
}

/** Messages are missing: fetch anew what they would have told. */
export interface Gap {
  /**
   * One word, as in docs/protocol.md, or, of what `groups` were sent: `groups` while there was no connection,
   * `no_websocket` and from now on, for nothing else gets through.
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
}

/** An error from the client or the node. README.md lists the codes. */
export interface PushError extends Error {
  code: string;
}

/**
 * Handlers are called one after the other. If a handler returns a promise, up to 1,000 messages wait
 * until it settles; beyond them there is a gap. An error that a handler throws is uncaught, as with
 * any event, and the next message comes. The failed message is not acknowledged: `pos` stays before it.
 */
export interface Options {
  /**
   * Gets a token, for the first connection and whenever the last one has ended or is about to.
   * What it throws is tried again later; `null` means that there will be none: the user has left.
   */
  token?(signal: AbortSignal): string | null | Promise<string | null>;
  onMessage(message: Message): unknown;
  onGap?(gap: Gap): unknown;
  onPresence?(presence: Presence): unknown;
  /**
   * Receives the errors that belong to no call and leave the connection open, such as a group of the
   * token that was not joined or a token that could not be renewed. The default is `console.error`.
   */
  onError?(error: PushError): void;
  /** Called at once when the state changes; not for `close()`. */
  onState?(state: State, why?: Why): void;
  /** Where to go on: the `pos` of an earlier connection of the same user. */
  pos?: string;
  /** Where there is no global one, as in Node 20: that of the module `ws`. Without any, requests do. */
  WebSocket?: SocketClass;
  fetch?: typeof fetch;
}

/** The part of a WebSocket that is used. */
export type SocketClass = new (url: string, protocols: string[]) => {
  /* eslint-disable @typescript-eslint/no-explicit-any -- event types differ between browsers and modules */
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
   * Joins a group, and again after each reconnection. Resolves when messages to the group arrive, so
   * fetch the earlier state then. Rejects with a `PushError` if even a new token does not allow the
   * group, if there is no WebSocket, or if the connection is closed.
   */
  readonly bind: (group: string) => Promise<void>;
  readonly unbind: (group: string) => void;
  /**
   * Sends something to the back end (`pushd --events-url`). Resolves when the node has it. Rejects when
   * there is no open WebSocket, the node refuses it, or the line ends before its answer: then nobody knows.
   */
  readonly up: (data: unknown) => Promise<void>;
  /** Connects now if it waits, and sees whether the line is alive if it is open. */
  readonly check: () => void;
  /** Ends it. No handler is called afterwards. */
  readonly close: () => void;
}

/**
 * Connects to a node and stays connected.
 *
 * @param url of `/connect` on the client listener, `https:` or `wss:`; relative to the page in browsers.
 * With that of `/v1/dispatch` the fleet is asked where to connect.
 */
export function connect(url: string, options: Options): Connection {
  return new Client(url, options);
}
