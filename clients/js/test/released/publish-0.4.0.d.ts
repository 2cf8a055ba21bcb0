export interface Message {
    user?: string;
    users?: string[];
    group?: string;
    groups?: string[];
    data: unknown;
    id?: string;
    class?: "normal" | "volatile" | "stored";
    ttl?: string | number;
    ack_timeout?: string | number;
    key?: string;
    event?: string;
    from?: string;
    except?: string;
    retain?: boolean;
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
