// For back ends: client tokens, webhooks and the server API. It needs only Web Crypto and fetch.
import { describe, failure, refusal } from "./errors.js";
import type { Message, Options, Result } from "./publish.js";

const toleranceSeconds = 300; // for replayed webhooks and for clocks that differ
const utf8 = (text: string): Uint8Array<ArrayBuffer> => new TextEncoder().encode(text);
const base64url = (bytes: Uint8Array): string => btoa(String.fromCharCode(...bytes)).replace(/=/g, "").replace(/\+/g, "-").replace(/\//g, "_");

/** Returns no bytes for invalid base64. */
function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  try {
    return Uint8Array.from(atob(text), c => c.charCodeAt(0));
  } catch {
    return new Uint8Array();
  }
}

const hmacKey = (secret: Uint8Array<ArrayBuffer>): Promise<CryptoKey> => crypto.subtle.importKey("raw", secret, { name: "HMAC", hash: "SHA-256" }, false, ["sign", "verify"]);

export interface Claims {
  user: string;
  /** Seconds until the token expires. */
  ttl: number;
  /** Joined on connecting. */
  groups?: string[];
  /** Names or prefixes such as `"shop:*"` that the client may subscribe to. None by default. */
  binds?: string[];
  /** Further users that the client may log in as. */
  logins?: string[];
  /** Names or prefixes of the groups to which the client may publish. None by default. */
  publishes?: string[];
  /** At most 1 KiB of JSON that the members of presence groups see. */
  info?: unknown;
  /** The same in all tokens of one login, which `endLogin` can then end. */
  sid?: string;
  audience?: string;
  issuer?: string;
}

/** Returns a token for a client. `secret` is the private key from `pushctl init` (ES256), or the content of `--auth-jwt-hs256-secret-file` (HS256). */
export function signToken(secret: string, { groups, binds, logins, publishes, sid, ...common }: Claims): Promise<string> {
  return sign(secret, common, { sub: common.user, groups, binds: binds ?? [], logins, publishes, sid });
}

export interface SubscriptionClaims extends Pick<Claims, "user" | "info" | "audience" | "issuer"> {
  group: string;
  /** Seconds in which the token can be used: 60 by default, and at most 900. */
  ttl?: number;
  /** Lets the client publish to the group. */
  publish?: boolean;
  /** The name under which the group's other members see the user. */
  member?: string;
}

/** Returns a token that lets a user join one group. It cannot open a connection. */
export async function signSubscriptionToken(secret: string, { group, ttl = 60, publish, member, ...common }: SubscriptionClaims): Promise<string> {
  if (!group || ttl > 900) throw failure("bad_claims", "a subscription token needs a group, and a ttl of at most 900 seconds");
  return sign(secret, { ...common, ttl }, { join: group, for: common.user, publish, member });
}

async function sign(secret: string, { user, ttl, info, audience, issuer }: Claims, claims: object): Promise<string> {
  if (typeof secret !== "string") throw failure("bad_secret", "the token secret must be a string: read its file as utf8");
  if (secret.includes("\uFFFD")) throw failure("bad_secret", "the token secret is not UTF-8 text: save its file as UTF-8");
  const key = utf8(secret.replace(/^\uFEFF|[\r\n]+$/g, ""));
  if (key.length < 32) throw failure("bad_secret", "the token secret needs at least 32 bytes: create it with openssl rand -hex 32");
  if (!user || typeof user !== "string" || !Number.isFinite(ttl) || ttl <= 0) throw failure("bad_claims", "a token needs a user name and a positive ttl in seconds");
  const payload = { ...claims, iat: Date.now() / 1000, exp: Math.ceil(Date.now() / 1000 + ttl), member_info: info, aud: audience, iss: issuer };
  const pem = secret.includes("-----BEGIN ");
  const text = [{ alg: pem ? "ES256" : "HS256", typ: "JWT" }, payload].map(part => base64url(utf8(JSON.stringify(part)))).join(".");
  const signature = pem
    ? await crypto.subtle.sign({ name: "ECDSA", hash: "SHA-256" }, await privateKey(secret), utf8(text))
    : await crypto.subtle.sign("HMAC", await hmacKey(key), utf8(text));
  return `${text}.${base64url(new Uint8Array(signature))}`;
}

async function privateKey(pem: string): Promise<CryptoKey> {
  const der = fromBase64(/-----BEGIN PRIVATE KEY-----([^-]*)/.exec(pem)?.[1] ?? "");
  try {
    return await crypto.subtle.importKey("pkcs8", der, { name: "ECDSA", namedCurve: "P-256" }, false, ["sign"]);
  } catch (error) {
    throw failure("bad_secret", `cannot read the token key (${error}): use a P-256 private key in PKCS #8, as pushctl init creates it`);
  }
}

/** An event of docs/protocol/events.md. Its `type` decides which fields it has. */
export interface WebhookEvent {
  seq: number;
  type: string;
  at: string;
  user?: string;
  users?: string[];
  group?: string;
  conn?: string;
  data?: unknown;
  ref?: number | string;
  acked?: number;
  order?: number;
  /** The `seq` of a message that was not acknowledged in time. `id`, `event` and `data` are the message's. */
  unacked?: number;
  /** Retention has deleted the unacknowledged message, so `data` is null. */
  deleted?: boolean;
  id?: string;
  event?: string;
}

/** One request of a node. A node may repeat a request, with the same `id`. */
export interface Webhook { id: string; node: string; epoch: string; events: WebhookEvent[] }

/** The headers of a `Request`, or of Node's `IncomingMessage`. */
export type WebhookHeaders = { get(name: string): string | null } | Record<string, string | string[] | undefined>;

/**
 * Checks the signature and the age of a request, and returns its events. Rejects with `bad_signature`, `bad_timestamp` or `bad_secret`.
 *
 * @param secrets the content of `--events-secret-file`, one secret on each line
 * @param body as received, not parsed
 */
export async function verifyWebhook(secrets: string, headers: WebhookHeaders, body: string | Uint8Array): Promise<Webhook> {
  const header = (name: string): string => (typeof headers.get === "function" ? headers.get(name) : (headers as Record<string, string | undefined>)[name]) ?? "";
  const id = header("webhook-id"), timestamp = header("webhook-timestamp");
  const head = utf8(`${id}.${timestamp}.`), bytes = typeof body === "string" ? utf8(body) : body;
  const content = new Uint8Array(head.length + bytes.length);
  content.set(head);
  content.set(bytes, head.length);
  const signatures = header("webhook-signature").split(" ").filter(text => text.startsWith("v1,")).slice(0, 16); // each costs a hash of the body
  let signed = false;
  for (const secret of secrets.trim().split(/\s+/)) {
    const raw = fromBase64(secret.slice("whsec_".length));
    if (!secret.startsWith("whsec_") || raw.length < 24) throw failure("bad_secret", "invalid webhook secret: expected whsec_ followed by at least 24 bytes in base64");
    const key = await hmacKey(raw);
    for (const signature of signatures) signed ||= await crypto.subtle.verify("HMAC", key, fromBase64(signature.slice(3)), content);
  }
  if (!signed) throw failure("bad_signature", "the webhook's signature does not match any secret: check the secret, and pass the body unchanged");
  if (!(Math.abs(Date.now() / 1000 - Number(timestamp)) <= toleranceSeconds)) throw failure("bad_timestamp", "the webhook's timestamp differs from the current time by more than 5 minutes: check the clocks");
  return { ...(JSON.parse(new TextDecoder().decode(bytes)) as { data: Omit<Webhook, "id"> }).data, id };
}

/** Where a response may be incomplete: busy connections, and nodes that did not respond. Repeat a change after the latter. */
export interface Coverage { unanswered?: number; unanswered_nodes?: string[] }

export interface User extends Coverage {
  node?: string;
  /** On any node. */
  online: boolean;
  /** On this node; `elsewhere` has the other nodes. */
  sessions: { conn: string; proto: string; age_seconds?: number; groups?: string[] }[];
  barred_seconds?: number;
  elsewhere?: User[];
  /** The latest first. */
  revocations?: Revocation[];
}

/** Something that a back end has taken from a user. It applies to the tokens that were issued before `at`, and until `until` also to later ones. */
export interface Revocation { kind: "ban" | "login" | "tokens" | "group" | "erasure"; group?: string; at: string; until?: string }

/** One message of a user or group, or all messages of a user, a group or the names with a prefix. */
export type Deletion = ({ user: string } | { group: string }) & ({ id: string } | { seq: number } | { all: true }) | { prefix: string; all: true };
export interface Erased extends Coverage { messages: number; follows: number }
/** The disks are wiped for the deletions up to the time `upto`, or for all so far if it is `complete`. */
export interface Wiped { complete: boolean; upto?: string }

export interface Members extends Coverage { count: number; members: { user: string; connections: number }[]; more?: boolean }
export interface Groups extends Coverage { groups: { group: string; connections: number }[]; more?: boolean }
/** `time` is that of the publish, in milliseconds since 1970. */
export interface LastValue { id?: string; event?: string; from?: string; data: unknown; time: number; expires: string }
/** `pattern` names the table of the configuration item `groups` that applies. */
export interface Policy { pattern?: string; history: boolean; presence: boolean; public: boolean; messages_max: number; age_max_seconds: number; retain: "memory" | "stored"; retain_ttl_seconds: number }
export interface Moved extends Coverage { connections: number; refused?: string }
export interface Followed extends Coverage { groups: string[] }
export interface Kicked extends Coverage { kicked: number }
export interface Messages { count: number; messages: { seq: number; id?: string; user?: string; group?: string; event?: string; from?: string; time?: number; replaced?: boolean; edited?: number; data: unknown }[]; more?: boolean; missed?: boolean }
/** Without `after`, a page has the newest `n` messages, or the last `n` before a `seq`, and `more` says that there are older ones. `n` is at most 1,000. With `including`, the page may lack messages after that `seq`, and costs much less. */
export interface MessagesQuery { n?: number; before?: number; after?: number; including?: number }
export interface Backlog { users: number; waiting: number; bytes: number; parked: number; top: { user: string; waiting: number; bytes: number; oldest?: string; tries: number; parked: number }[] }
/** One thing that happened to a message or a connection; see docs/guides/missing-message.md. */
export interface Step { at: string; event: string; id?: string; user?: string; group?: string; token?: string; class?: string; conn?: string; reason?: string; seq?: number; count?: number; age_seconds?: number }
export interface History extends Coverage { nodes: { node: string; off?: boolean; since?: string; drops_since?: string; more?: boolean; events: Step[] }[] }
export interface Job { id: string; state: "running" | "paused" | "done" | "cancelled" | "failed"; rate: number; users: number; sent: number; result: Result; created: string; error?: string }

/** Each call is at most one request to each address. A refusal rejects with the node's `code`. */
export interface ServerApi {
  /** Sends a message to everybody, or to its `group`. */
  readonly broadcast: (message: Omit<Message, "user" | "users">) => Promise<Result>;
  readonly user: (user: string) => Promise<User>;
  /** Returns those of up to 1,000 users who are connected. It costs much less than `user`. The `unanswered_nodes` may have one of the others. */
  readonly online: (users: readonly string[]) => Promise<{ online: string[]; unanswered_nodes?: string[] }>;
  /** Closes a user's connections. */
  readonly kick: (user: string) => Promise<Kicked>;
  /** Closes a user's connections and refuses new connections for a time such as `"10m"`. `"0s"` lifts the ban. */
  readonly ban: (user: string, duration: string) => Promise<Kicked>;
  /** Like `ban`, but only for the tokens with a `sid`. The duration is their lifetime; the nodes add a margin for clock skew. */
  readonly endLogin: (user: string, sid: string, duration: string) => Promise<Kicked>;
  /** Lists up to 1,000 users whose names sort after a name. */
  readonly members: (group: string, after?: string) => Promise<Members>;
  /** Lists up to 1,000 groups with members whose names begin with a prefix and sort after a name. */
  readonly groups: (prefix?: string, after?: string) => Promise<Groups>;
  readonly lastValue: (group: string) => Promise<LastValue | undefined>;
  readonly policy: (group: string) => Promise<Policy>;
  readonly addMember: (group: string, user: string) => Promise<Moved>;
  readonly removeMember: (group: string, user: string) => Promise<Moved>;
  /** These three return the groups to which the user has a durable subscription. Repeat a change if the list has `unanswered_nodes`. */
  readonly follows: (user: string) => Promise<string[]>;
  readonly follow: (user: string, group: string) => Promise<string[] & Coverage>;
  readonly unfollow: (user: string, group: string) => Promise<string[] & Coverage>;
  /** These two take a query, or the `seq` after which to begin. Without either, a user's list has the unacknowledged messages. */
  readonly userMessages: (user: string, query?: MessagesQuery | number) => Promise<Messages>;
  readonly groupMessages: (group: string, query?: MessagesQuery | number) => Promise<Messages>;
  /** Returns the unacknowledged stored messages, with the `n` users who have the most. */
  readonly backlog: (n?: number) => Promise<Backlog>;
  /** Returns what happened to the messages with an ID. */
  readonly messageHistory: (id: string) => Promise<History>;
  /** Returns what happened to a user's messages and connections. */
  readonly userHistory: (user: string) => Promise<History>;
  /** Sends a message to `rate` users a second: to `users`, `group` or `app`, or else to everybody who is connected. */
  readonly startJob: (job: Omit<Message, "user" | "groups" | "retain" | "replace" | "event_time"> & { app?: string; rate: number }) => Promise<Job>;
  readonly jobs: () => Promise<Job[]>;
  readonly job: (id: string) => Promise<Job>;
  readonly changeJob: (id: string, change: { state?: "running" | "paused" | "cancelled"; rate?: number }) => Promise<Job>;
  /** Returns the addresses to which a user should connect, in the order in which to try them. */
  readonly dispatch: (user: string) => Promise<string[]>;
  /** `follow` or `unfollow` with the response as an object. */
  readonly setFollow: (user: string, group: string, follow: boolean) => Promise<Followed>;
  /** Says that a user's rights have changed. The nodes refuse the user's earlier tokens, and the user's clients reconnect with new ones. */
  readonly revokeTokens: (user: string) => Promise<Kicked>;
  /** Undoes `revokeTokens`. */
  readonly restoreTokens: (user: string) => Promise<Kicked>;
  /** Undoes `removeMember` for the user's earlier tokens. Unlike `addMember`, it adds no connection to the group. */
  readonly liftRemoval: (group: string, user: string) => Promise<Moved>;
  /** Makes messages unreadable on all nodes, without a gap. Clients get a call of `onDelete`. */
  readonly delete: (messages: Deletion) => Promise<Coverage>;
  /** Makes all data of up to 1,000 users unreadable, including the messages whose `from` is one of them, and refuses their earlier tokens. */
  readonly erase: (...users: string[]) => Promise<Erased>;
  /** Erases all users whose names begin with a prefix, such as "acme:". It does not count their messages. */
  readonly erasePrefix: (prefix: string) => Promise<Erased>;
  /** Reports how far deleted data is gone from the disks. */
  readonly wiped: () => Promise<Wiped>;
  /** Makes a user follow up to 256 further groups in one write. It adds all of them, or none. */
  readonly followAll: (user: string, groups: string[]) => Promise<Followed>;
  /**
   * Forwards the body of a request to `reportUrl`. `user` is whom your own session names; a report without a user can
   * raise only a notice. It never rejects, and resolves to whether a node has counted the report. While 16 calls are
   * running, further reports are dropped.
   */
  readonly report: (user: string | undefined, body: string) => Promise<boolean>;
}

/** @deprecated Use `ServerApi`. */
export type FullServerApi = ServerApi;
/** @deprecated Use `ServerApi`. */
export type RevokingServerApi = ServerApi;
/** @deprecated Use `ServerApi`. */
export type ReportingServerApi = ServerApi;

const timeoutMs = 30_000; // of one request
const reportsMax = 16; // that are forwarded at once
const reportLengthMax = 1024;

const pageOf = (query?: MessagesQuery | number): Record<string, number | undefined> => typeof query === "object" ? { ...query } : { after: query };

/** Reports whether a request has failed before a node could have seen it. Node, Bun and Deno name the cause differently. */
function neverSent(error: unknown): boolean {
  const { code, cause } = Object(error) as { code?: unknown; cause?: { code?: unknown } };
  return /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|E(HOST|NET)UNREACH|CONNECT_TIMEOUT|ConnectionRefused|tcp connect error|dns error/.test([code, cause?.code, describe(error)].join());
}

/**
 * @param nodes addresses of the server API, such as `http://127.0.0.1:7401`. After a failure, the next address is used.
 * The failed call is repeated there if it only reads, or if it has not reached a node.
 */
export function serverApi(nodes: string | string[], options: Options = {}): ServerApi {
  const addresses = [nodes].flat().map(node => node.replace(/\/+$/, ""));
  let current = 0;
  let reports = 0;

  async function send(target: string, init: RequestInit): Promise<Response> {
    if (!addresses.length) throw failure("unreachable", "the server API needs at least one address");
    const reads = init.method === "GET" || target === "/v1/online";
    for (let at = current, left = addresses.length - 1; ; left--) {
      const next = (at + 1) % addresses.length;
      try {
        const response = await (options.fetch ?? fetch)(`${addresses[at]}${target}`, { ...init, signal: AbortSignal.timeout(timeoutMs) });
        if (response.status < 502) return response;
        current = next;
        if (!left || !reads) return response;
        await response.body?.cancel();
      } catch (error) {
        current = next;
        if (!left || !reads && !neverSent(error)) throw error;
      }
      at = next;
    }
  }

  async function call<T>(method: string, path: string[], query: Record<string, string | number | undefined> = {}, body?: object): Promise<T> {
    // fetch resolves dot segments, even percent-encoded ones, so these names would reach another route.
    if (path.some(name => !name || /^\.\.?$/.test(name))) throw failure("bad_name", 'a name in a path must not be empty, "." or ".."');
    const search = Object.entries(query).flatMap(([name, value]) => value === undefined ? [] : `${name}=${encodeURIComponent(value)}`).join("&");
    const token = typeof options.token === "function" ? await options.token() : options.token;
    const response = await send(`/v1/${path.map(encodeURIComponent).join("/")}${search && "?"}${search}`, {
      method,
      cache: "no-store", // Next.js would otherwise answer from its cache
      headers: { "content-type": "application/json", ...token && { authorization: "Bearer " + token } },
      // An undefined target is sent as null, which the node refuses. Without the field it would send to everybody.
      body: body && JSON.stringify({ ...body, ...Object.fromEntries(Object.entries(body).filter(([name, value]) => value === undefined && /^(users?|groups?|app)$/.test(name)).map(([name]) => [name, null])) }),
    });
    if (response.ok) return await response.json() as T;
    const refused = await refusal(response);
    throw refused ? failure(refused.code, refused.error) : failure("unreachable", `HTTP ${response.status} from a proxy`);
  }

  async function report(user: string | undefined, body: string): Promise<boolean> {
    if (reports >= reportsMax) return false;
    reports++;
    try {
      await call("POST", ["reports"], { user }, JSON.parse(body.slice(0, reportLengthMax)) as object);
      return true;
    } catch {
      return false;
    } finally {
      reports--;
    }
  }

  async function follows(method: string, ...path: string[]): Promise<string[] & Coverage> {
    const { groups, unanswered, unanswered_nodes } = await call<Followed>(method, path);
    return Object.assign(groups, unanswered && { unanswered }, unanswered_nodes && { unanswered_nodes });
  }

  return {
    report,
    broadcast: message => call("POST", ["broadcast"], {}, message),
    user: user => call("GET", ["users", user]),
    online: users => call("POST", ["online"], {}, { users }),
    kick: user => call("DELETE", ["users", user, "sessions"]),
    ban: (user, bar) => bar ? call("DELETE", ["users", user, "sessions"], { bar }) : Promise.reject(failure("bad_field", 'a ban needs a duration such as "10m"')),
    endLogin: (user, sid, bar) => call("DELETE", ["users", user, "logins", sid], { bar }),
    revokeTokens: user => call("DELETE", ["users", user, "tokens"]),
    restoreTokens: user => call("PUT", ["users", user, "tokens"]),
    liftRemoval: (group, user) => call("DELETE", ["groups", group, "removals", user]),
    delete: messages => call("POST", ["delete"], {}, messages),
    erase: (...users) => call("POST", ["erase"], {}, { users }),
    erasePrefix: prefix => call("POST", ["erase"], {}, { prefix, all: true }),
    wiped: () => call("GET", ["wipe"]),
    members: (group, after) => call("GET", ["groups", group, "members"], { after }),
    groups: (prefix, after) => call("GET", ["groups"], { prefix, after }),
    lastValue: async group => (await call<{ message?: LastValue }>("GET", ["groups", group, "last"])).message,
    policy: group => call("GET", ["groups", group, "policy"]),
    addMember: (group, user) => call("PUT", ["groups", group, "members", user]),
    removeMember: (group, user) => call("DELETE", ["groups", group, "members", user]),
    follows: user => follows("GET", "users", user, "groups"),
    follow: (user, group) => follows("PUT", "users", user, "groups", group),
    unfollow: (user, group) => follows("DELETE", "users", user, "groups", group),
    setFollow: (user, group, follow) => call(follow ? "PUT" : "DELETE", ["users", user, "groups", group]),
    followAll: (user, groups) => call("POST", ["users", user, "groups"], {}, { groups }),
    userMessages: (user, query) => call("GET", ["users", user, "messages"], pageOf(query)),
    groupMessages: (group, query) => call("GET", ["groups", group, "messages"], pageOf(query)),
    backlog: n => call("GET", ["inbox"], { n }),
    messageHistory: id => call("GET", ["messages", id]),
    userHistory: user => call("GET", ["users", user, "history"]),
    startJob: job => call("POST", ["jobs"], {}, job),
    jobs: async () => (await call<{ jobs: Job[] }>("GET", ["jobs"])).jobs,
    job: id => call("GET", ["jobs", id]),
    changeJob: (id, change) => call("PATCH", ["jobs", id], {}, change),
    dispatch: async user => (await call<{ urls: string[] }>("GET", ["dispatch"], { user })).urls,
  };
}
