// The declarations of release 0.2.0. Never change this file.
export interface Message {
    user?: string;
    users?: string[];
    group?: string;
    data: unknown;
    id?: string;
    class?: "normal" | "volatile" | "stored";
    ttl?: string | number;
    key?: string;
}
export interface Result {
    delivered: number;
    absent?: number;
    kept?: number;
    stored?: number;
    seq?: number;
    dropped?: Record<string, number>;
    pending?: number;
}
export interface Options {
    token?: string | (() => string | Promise<string>);
    fetch?: typeof fetch;
}
export interface Publisher {
    readonly send: (message: Message) => Promise<Result>;
    readonly flush: (atMost?: number) => Promise<void>;
}
export declare function publisher(nodes: string | string[], options?: Options): Publisher;
