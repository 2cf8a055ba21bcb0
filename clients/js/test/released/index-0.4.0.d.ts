/* eslint-disable @typescript-eslint/no-explicit-any -- the declarations are kept as released */
export type State = "connecting" | "open" | "waiting" | "closed";
export interface Why {
    code?: number;
    reason: string;
    retryMs?: number;
}
export interface Message {
    data: unknown;
    user?: string;
    group?: string;
    id?: string;
    event?: string;
    from?: string;
    retained?: boolean;
    storeSeq?: number;
    time?: number;
}
export interface Gap {
    reason: string;
    count?: number;
    groups?: string[];
}
export interface Presence {
    type: "join" | "leave";
    group: string;
    user: string;
    info?: unknown;
    update?: boolean;
}
export interface PushError extends Error {
    code: string;
    reason?: string;
}
export interface Options {
    token?(signal: AbortSignal): string | null | Promise<string | null>;
    onMessage(message: Message): unknown;
    onGap?(gap: Gap): unknown;
    onPresence?(presence: Presence): unknown;
    onError?(error: PushError): void;
    onState?(state: State, why?: Why): void;
    concurrent?: boolean;
    pos?: string;
    WebSocket?: SocketClass;
    fetch?: typeof fetch;
    credentials?: "include" | "same-origin" | "omit";
}
export interface SubscriptionOptions extends Partial<Pick<Options, "onMessage" | "onGap" | "onPresence">> {
    pos?: string;
}
export interface Subscription {
    readonly ready: Promise<void>;
    readonly pos: string;
    readonly close: () => void;
}
export type SocketClass = new (url: string, protocols: string[]) => {
    onmessage: ((event: any) => void) | null;
    onclose: ((event: any) => void) | null;
    onerror: ((event: any) => void) | null;
    send(text: string): void;
    close(): void;
};
export interface Connection {
    readonly state: State;
    readonly pos: string;
    readonly bind: (group: string) => Promise<void>;
    readonly unbind: (group: string) => void;
    readonly subscribe: (group: string, options: SubscriptionOptions) => Subscription;
    readonly up: (data: unknown) => Promise<void>;
    readonly check: () => void;
    readonly close: () => void;
}
export declare function connect(url: string, options?: Partial<Options>): Connection;
