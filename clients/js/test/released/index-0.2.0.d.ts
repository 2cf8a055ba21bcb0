// The declarations of release 0.2.0. Never change this file.
/* eslint-disable */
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
}
export interface Options {
    token?(signal: AbortSignal): string | null | Promise<string | null>;
    onMessage(message: Message): unknown;
    onGap?(gap: Gap): unknown;
    onPresence?(presence: Presence): unknown;
    onState?(state: State, why?: Why): void;
    pos?: string;
    WebSocket?: SocketClass;
    fetch?: typeof fetch;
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
    readonly up: (data: unknown) => Promise<void>;
    readonly check: () => void;
    readonly close: () => void;
}
export declare function connect(url: string, options: Options): Connection;
