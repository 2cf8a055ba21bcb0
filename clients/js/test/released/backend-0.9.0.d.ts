import type { Message, Options, Result } from "./publish-0.9.0.js";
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
export declare function signToken(secret: string, { groups, binds, logins, publishes, sid, ...common }: Claims): Promise<string>;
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
export declare function signSubscriptionToken(secret: string, { group, ttl, publish, member, ...common }: SubscriptionClaims): Promise<string>;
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
export interface Webhook {
    id: string;
    node: string;
    epoch: string;
    events: WebhookEvent[];
}
/** The headers of a `Request`, or of Node's `IncomingMessage`. */
export type WebhookHeaders = {
    get(name: string): string | null;
} | Record<string, string | string[] | undefined>;
/**
 * Checks the signature and the age of a request, and returns its events. Rejects with `bad_signature`, `bad_timestamp` or `bad_secret`.
 *
 * @param secrets the content of `--events-secret-file`, one secret on each line
 * @param body as received, not parsed
 */
export declare function verifyWebhook(secrets: string, headers: WebhookHeaders, body: string | Uint8Array): Promise<Webhook>;
/** Where a response may be incomplete: busy connections, and nodes that did not respond. Repeat a change after the latter. */
export interface Coverage {
    unanswered?: number;
    unanswered_nodes?: string[];
}
export interface User extends Coverage {
    node?: string;
    /** On any node. */
    online: boolean;
    /** On this node; `elsewhere` has the other nodes. */
    sessions: {
        conn: string;
        proto: string;
        age_seconds?: number;
        groups?: string[];
    }[];
    barred_seconds?: number;
    elsewhere?: User[];
    /** The latest first. */
    revocations?: Revocation[];
}
/** Something that a back end has taken from a user. It applies to the tokens that were issued before `at`, and until `until` also to later ones. */
export interface Revocation {
    kind: "ban" | "login" | "tokens" | "group" | "erasure";
    group?: string;
    at: string;
    until?: string;
}
/** One message of a user or group, or all messages of a user, a group or the names with a prefix. */
export type Deletion = ({
    user: string;
} | {
    group: string;
}) & ({
    id: string;
} | {
    seq: number;
} | {
    all: true;
}) | {
    prefix: string;
    all: true;
};
export interface Erased extends Coverage {
    messages: number;
    follows: number;
}
/** The disks are wiped for the deletions up to the time `upto`, or for all so far if it is `complete`. */
export interface Wiped {
    complete: boolean;
    upto?: string;
}
export interface Members extends Coverage {
    count: number;
    members: {
        user: string;
        connections: number;
    }[];
    more?: boolean;
}
export interface Moved extends Coverage {
    connections: number;
    refused?: string;
}
export interface Followed extends Coverage {
    groups: string[];
}
export interface Kicked extends Coverage {
    kicked: number;
}
export interface Messages {
    count: number;
    messages: {
        seq: number;
        id?: string;
        user?: string;
        group?: string;
        event?: string;
        from?: string;
        data: unknown;
    }[];
    more?: boolean;
    missed?: boolean;
}
export interface Backlog {
    users: number;
    waiting: number;
    bytes: number;
    parked: number;
    top: {
        user: string;
        waiting: number;
        bytes: number;
        oldest?: string;
        tries: number;
        parked: number;
    }[];
}
/** One thing that happened to a message or a connection; see docs/reference/history.md. */
export interface Step {
    at: string;
    event: string;
    id?: string;
    user?: string;
    group?: string;
    token?: string;
    class?: string;
    conn?: string;
    reason?: string;
    seq?: number;
    count?: number;
    age_seconds?: number;
}
export interface History extends Coverage {
    nodes: {
        node: string;
        off?: boolean;
        since?: string;
        drops_since?: string;
        more?: boolean;
        events: Step[];
    }[];
}
export interface Job {
    id: string;
    state: "running" | "paused" | "done" | "cancelled" | "failed";
    rate: number;
    users: number;
    sent: number;
    result: Result;
    created: string;
    error?: string;
}
/** Each call is at most one request to each address. A refusal rejects with the node's `code`. */
export interface ServerApi {
    /** Sends a message to everybody, or to its `group`. */
    readonly broadcast: (message: Omit<Message, "user" | "users">) => Promise<Result>;
    readonly user: (user: string) => Promise<User>;
    /** Closes a user's connections. */
    readonly kick: (user: string) => Promise<Kicked>;
    /** Closes a user's connections and refuses new connections for a time such as `"10m"`. `"0s"` lifts the ban. */
    readonly ban: (user: string, duration: string) => Promise<Kicked>;
    /** Like `ban`, but only for the tokens with a `sid`. The duration is their lifetime; the nodes add a margin for clock skew. */
    readonly endLogin: (user: string, sid: string, duration: string) => Promise<Kicked>;
    /** Lists up to 1,000 users whose names sort after a name. */
    readonly members: (group: string, after?: string) => Promise<Members>;
    readonly addMember: (group: string, user: string) => Promise<Moved>;
    readonly removeMember: (group: string, user: string) => Promise<Moved>;
    /** These three return the groups to which the user has a durable subscription. */
    readonly follows: (user: string) => Promise<string[]>;
    readonly follow: (user: string, group: string) => Promise<string[]>;
    readonly unfollow: (user: string, group: string) => Promise<string[]>;
    /** Returns the stored messages after a `seq` that the user has not acknowledged. */
    readonly userMessages: (user: string, after?: number) => Promise<Messages>;
    readonly groupMessages: (group: string, after?: number) => Promise<Messages>;
    /** Returns the unacknowledged stored messages, with the `n` users who have the most. */
    readonly backlog: (n?: number) => Promise<Backlog>;
    /** Returns what happened to the messages with an ID. */
    readonly messageHistory: (id: string) => Promise<History>;
    /** Returns what happened to a user's messages and connections. */
    readonly userHistory: (user: string) => Promise<History>;
    /** Sends a message to `rate` users a second: to `users`, `group` or `app`, or else to everybody who is connected. */
    readonly startJob: (job: Omit<Message, "user" | "groups" | "retain" | "event_time"> & {
        app?: string;
        rate: number;
    }) => Promise<Job>;
    readonly jobs: () => Promise<Job[]>;
    readonly job: (id: string) => Promise<Job>;
    readonly changeJob: (id: string, change: {
        state?: "running" | "paused" | "cancelled";
        rate?: number;
    }) => Promise<Job>;
    /** Returns the addresses to which a user should connect, in the order in which to try them. */
    readonly dispatch: (user: string) => Promise<string[]>;
}
/** Further calls. It is a type of its own, so that existing implementations of `ServerApi` stay complete. */
export interface FullServerApi extends ServerApi {
    /** `follow` or `unfollow` with the whole response, which names the nodes that may not have applied the change. */
    readonly setFollow: (user: string, group: string, follow: boolean) => Promise<Followed>;
}
/** The calls that take something back, and `followAll`. They are a type of their own for the same reason. */
export interface RevokingServerApi extends FullServerApi {
    /** Says that a user's rights have changed. The nodes refuse the user's earlier tokens, and the user's clients reconnect with new ones. */
    readonly revokeTokens: (user: string) => Promise<Kicked>;
    /** Undoes `revokeTokens`. */
    readonly restoreTokens: (user: string) => Promise<Kicked>;
    /** Undoes `removeMember` for the user's earlier tokens. Unlike `addMember`, it adds no connection to the group. */
    readonly liftRemoval: (group: string, user: string) => Promise<Moved>;
    /** Makes messages unreadable on all nodes, without a gap for clients. */
    readonly delete: (messages: Deletion) => Promise<Coverage>;
    /** Makes all data of up to 1,000 users unreadable, including the group messages whose `from` is one of them, and refuses their earlier tokens. */
    readonly erase: (...users: string[]) => Promise<Erased>;
    /** Reports how far deleted data is gone from the disks. */
    readonly wiped: () => Promise<Wiped>;
    /** Makes a user follow up to 256 further groups in one write. It adds all of them, or none. */
    readonly followAll: (user: string, groups: string[]) => Promise<Followed>;
}
/** The call for clients with a `reportUrl`. It is a type of its own for the same reason. */
export interface ReportingServerApi extends RevokingServerApi {
    /**
     * Forwards the body of a request to `reportUrl`. `user` is whom your own session names; a report without a user can
     * raise only a notice. It never rejects, and resolves to whether a node has counted the report. While 16 calls are
     * running, further reports are dropped.
     */
    readonly report: (user: string | undefined, body: string) => Promise<boolean>;
}
/**
 * @param nodes addresses of the server API, such as `http://127.0.0.1:7401`. After a failure, the next address is used.
 * The failed call is repeated there if it only reads, or if it has not reached a node.
 */
export declare function serverApi(nodes: string | string[], options?: Options): ReportingServerApi;
