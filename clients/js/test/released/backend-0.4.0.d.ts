import type { Message, Options, Result } from "./publish-0.4.0.js";
export interface Claims {
    user: string;
    ttl: number;
    groups?: string[];
    binds?: string[];
    logins?: string[];
    publishes?: string[];
    info?: unknown;
    audience?: string;
    issuer?: string;
}
export declare function signToken(secret: string, { groups, binds, logins, publishes, ...common }: Claims): Promise<string>;
export interface SubscriptionClaims extends Pick<Claims, "user" | "info" | "audience" | "issuer"> {
    group: string;
    ttl?: number;
    publish?: boolean;
    member?: string;
}
export declare function signSubscriptionToken(secret: string, { group, ttl, publish, member, ...common }: SubscriptionClaims): Promise<string>;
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
    unacked?: number;
    id?: string;
    event?: string;
}
export interface Webhook {
    id: string;
    node: string;
    epoch: string;
    events: WebhookEvent[];
}
export type WebhookHeaders = {
    get(name: string): string | null;
} | Record<string, string | string[] | undefined>;
export declare function verifyWebhook(secrets: string, headers: WebhookHeaders, body: string | Uint8Array): Promise<Webhook>;
export interface Coverage {
    unanswered?: number;
    unanswered_nodes?: string[];
}
export interface User extends Coverage {
    node?: string;
    online: boolean;
    sessions: {
        conn: string;
        proto: string;
        age_seconds?: number;
        groups?: string[];
    }[];
    barred_seconds?: number;
    elsewhere?: User[];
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
export interface ServerApi {
    readonly broadcast: (message: Omit<Message, "user" | "users">) => Promise<Result>;
    readonly user: (user: string) => Promise<User>;
    readonly kick: (user: string) => Promise<Kicked>;
    readonly ban: (user: string, duration: string) => Promise<Kicked>;
    readonly members: (group: string, after?: string) => Promise<Members>;
    readonly addMember: (group: string, user: string) => Promise<Moved>;
    readonly removeMember: (group: string, user: string) => Promise<Moved>;
    readonly follows: (user: string) => Promise<string[]>;
    readonly follow: (user: string, group: string) => Promise<string[]>;
    readonly unfollow: (user: string, group: string) => Promise<string[]>;
    readonly userMessages: (user: string, after?: number) => Promise<Messages>;
    readonly groupMessages: (group: string, after?: number) => Promise<Messages>;
    readonly backlog: (n?: number) => Promise<Backlog>;
    readonly messageHistory: (id: string) => Promise<History>;
    readonly userHistory: (user: string) => Promise<History>;
    readonly startJob: (job: Omit<Message, "user" | "groups" | "retain"> & {
        app?: string;
        rate: number;
    }) => Promise<Job>;
    readonly jobs: () => Promise<Job[]>;
    readonly job: (id: string) => Promise<Job>;
    readonly changeJob: (id: string, change: {
        state?: "running" | "paused" | "cancelled";
        rate?: number;
    }) => Promise<Job>;
    readonly dispatch: (user: string) => Promise<string[]>;
}
export declare function serverApi(node: string, options?: Options): ServerApi;
