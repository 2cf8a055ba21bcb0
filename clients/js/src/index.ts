import type { Connection, Options } from "./api.js";
import { newClient } from "./client.js";

export type { Connection, Deletion, Gap, Message, Options, Presence, PushError, SocketClass, State, Subscription, SubscriptionOptions, Why } from "./api.js";

/**
 * Connects to a node and stays connected.
 *
 * @param url of `/connect` on the client listener, `https:` or `wss:`; relative to the page in browsers.
 * With that of `/v1/dispatch` the fleet is asked where to connect.
 */
export function connect(url: string, options: Partial<Options> = {}): Connection {
  return newClient(url, options);
}
