// What the programs of earlier releases get from released.test.ts.

export interface Gateway {
  /** The address of `/connect` on a node with a store, history for `room:*` and presence for `room:*`. */
  url: string;
  /** The address of the server API. */
  api: string;
  /** The node's HS256 secret. */
  secret: string;
  /** A user and a group that no other program uses. The group matches `room:*` only with that prefix. */
  user: string;
  group: string;
  /** The options that select the transport and log the user in. */
  options: { WebSocket: never; token(): string };
  /** Closes a connection at the end of the program, and returns it. */
  own<T extends { close(): void }>(connection: T): T;
  /** Breaks the open connections. */
  cut(): void;
  until(what: string, done: () => unknown): Promise<void>;
}

export type Programs = Record<string, (gateway: Gateway) => Promise<void>>;
