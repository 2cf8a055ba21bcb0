// A line brings frames from the node and ends once: a WebSocket, or the answer to a request.
import { describe, refusal } from "./errors.js";
import type { SocketClass } from "./api.js";

const urlMax = 7500; // proxies often read 8 KiB
const urlGroupsMax = 64; // a node of release 0.9.0 refuses a URL with more, but accepts a WebSocket with a body

/** What a node sends, with the fields of all frames. */
export interface Frame {
  type?: string;
  pos?: string;
  gpos?: string;
  store_seq?: number;
  storeSeq?: number;
  /** Marks a gap of the client that concerns only stored messages, so that the history can fill it. */
  onlyStored?: boolean;
  after?: string;
  all_gpos?: boolean;
  subscribed?: number[];
  refused?: Record<string, number[]>;
  id?: string;
  user?: string;
  group?: string;
  groups?: string[];
  data?: unknown;
  ref?: number;
  code?: string | number;
  reason?: string;
  message?: string;
  count?: number;
  ping_ms?: number;
  ttl_ms?: number;
  retry_ms?: number;
  ack_timeout?: number;
  messages?: unknown[];
  missed?: boolean;
  urls?: string[];
  left?: string[];
  more?: boolean;
  epoch?: string;
  conn?: string;
  except?: string;
  info?: unknown;
  members?: { user: string; info?: unknown }[];
  append?: boolean;
  crowded?: boolean;
  retained?: boolean;
  sample?: string;
}

/** Sends a command. Always resolves: with the node's answer, or with an error of the client. */
export type Ask = (command: object) => Promise<Frame>;

/** Reports a failure to the nodes, unless the stage was reported recently. */
export type Tell = (stage: string, reason: string, waitedMs?: number) => void;

/** The options through which `pushfleet/rooms` extends the core. They are not public. */
export interface Extension {
  /** Sees each frame first, and may change it. */
  onFrame?(frame: Frame): void;
  /** The node has asked for a new token. */
  onRefused?(): void;
  /** Returns the function that sends binds and unbinds. */
  extend?(ask: Ask, reconnect: () => void, tell: Tell): Ask;
  /** Waits briefly for the subscription tokens that the next request needs. */
  prepare?(byRequest: boolean, pollSeconds: number): Promise<void>;
  /** Returns the further parameters of a group, each after "&", or false if the request must leave the group out. */
  additions?(group: string): string | false;
  /** The node has refused a group as `forbidden` or `removed`. Reports whether the application had given a token for it. */
  onForbidden?(group: string): boolean;
  /** A refusal or a removal has ended the subscriptions to a group. */
  onEnded?(group: string): void;
  /** Reports whether a join of a group waits for a subscription token. */
  needsToken?(group: string): boolean;
}

/** The subscription option through which `pushfleet/rooms` extends the core. It is not public. */
export interface Filling {
  /** The handlers fetch the missed stored messages themselves. */
  fills?: boolean;
}

/** The option through which `pushfleet/react` continues a connection or a subscription that it has closed. It is not public. */
export interface Continuing {
  /** The same object for each connection, or each subscription, of one view. */
  view?: object;
}

export interface Events {
  frame(frame: Frame): void;
  /** `pause` is the time after which the node wants the next attempt. */
  end(code: number, reason: string, pause?: number): void;
}

/** A URL, and the parameters that do not fit into it. */
export type Target = [url: string, body?: string];

/** Puts the parameters of groups into the URL if they fit, and otherwise into the body. */
export function targetOf(url: string, groups: string[]): Target {
  const text = groups.join("&");
  return groups.length > urlGroupsMax || url.length + text.length > urlMax ? [url + "&body=1", text] : [url + "&" + text];
}

/** Opens a WebSocket until the signal; returns how to send a command. */
export function openSocket(Socket: SocketClass, [url, body]: Target, token: string | undefined, signal: AbortSignal, on: Events): (command: object) => void {
  const socket = new Socket(url.replace(/^http/, "ws"), token ? ["push.v1", "push.token." + token] : ["push.v1"]);
  if (body) socket.onopen = () => { socket.send(body); };
  socket.onmessage = (event: { data: string }) => {
    try {
      on.frame(JSON.parse(event.data) as Frame);
    } catch (error) { // a proxy has written it
      on.end(1006, String(error));
    }
  };
  socket.onclose = (event: { code: number; reason: string }) => { on.end(event.code, event.reason || "the connection is closed"); };
  socket.onerror = () => undefined; // its end follows
  signal.addEventListener("abort", () => { socket.close(); });
  return command => { socket.send(JSON.stringify(command)); };
}

/** Reads the answer to a request until its end or the signal. */
export async function request(fetch: typeof globalThis.fetch, [url, body]: Target, token: string | undefined, signal: AbortSignal | undefined, on: Events): Promise<void> {
  try {
    const answer = await fetch(url, { signal, headers: token ? { authorization: "Bearer " + token } : {}, ...body && { method: "POST", body } });
    if (answer.ok) {
      await eachLine(answer, line => { on.frame(JSON.parse(line) as Frame); });
      return;
    }
    const refused = await refusal(answer);
    if (refused) on.end(closeCode(answer.status, refused.code), `${refused.code}: ${refused.error}`, refused.retry_ms);
    else on.end(answer.status === 401 ? 4201 : 1006, `HTTP ${answer.status} from a proxy`); // a proxy may check tokens too
  } catch (error) { // also an answer that is no node's
    on.end(1006, describe(error));
  }
}

/** Calls f with each line as it comes; a last one without its end is none. */
export async function eachLine(response: Response, f: (line: string) => void): Promise<void> {
  const { body } = response;
  if (!body?.getReader) { // React Native has the body only as a whole
    (await response.text()).split("\n").slice(0, -1).forEach(f);
    return;
  }
  const decoder = new TextDecoder();
  let rest = "";
  for (const reader = body.getReader(); ;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = (rest + decoder.decode(value, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    lines.forEach(f);
  }
}

/** The code with which a WebSocket would have been closed. */
function closeCode(status: number, code: string): number {
  return { expired: 4201, shadow: 4004, barred: 4001, denied: 4110, app_full: 4111 }[code]
    ?? { 401: 4000, 429: 4109 }[status]
    ?? (status >= 500 ? 1006 : 4002);
}
