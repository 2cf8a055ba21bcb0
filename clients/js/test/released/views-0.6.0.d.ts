import type { Message, Subscription, SubscriptionOptions } from "./api-0.6.0.js";
type Stored = Message & {
    seq: number;
};
interface Page {
    messages: Stored[];
    more: boolean;
    missed: boolean;
}
type WithHistory = Subscription & {
    history(after?: number): Promise<Page>;
};
/** Subscribes with handlers that get the group's history first, and the missed part of it after each gap. */
export declare function withHistory<T extends WithHistory>(subscribe: (handlers: SubscriptionOptions) => T, options: SubscriptionOptions, disconnected: () => boolean, isOwn: (message: Message) => boolean): T;
/** The stored messages that a subscription has missed. */
interface Missed {
    /** The position in the store up to which the subscription is complete. */
    after: number;
    read(after: number): Promise<Page>;
    /** Reports whether the publisher has left this client out. */
    isOwn(message: Message): boolean;
}
/** Subscribes with handlers that first get the missed stored messages, or a gap if the history cannot supply them. */
export declare function withMissed<T extends Subscription>(subscribe: (handlers: SubscriptionOptions) => T, options: SubscriptionOptions, disconnected: () => boolean, missed: Missed): T;
/** A text with the position after it. */
export interface SavedText {
    text: string;
    pos: string;
}
export interface TextStream extends Pick<Subscription, "ready" | "close"> {
    /** Returns the state to pass as `saved` after a reload. */
    readonly save: () => SavedText;
}
export interface TextOptions {
    saved?: SavedText | null;
    /** Fetches the text so far from your back end: after the join, and whenever chunks are missing. A failure is retried for 31 s. */
    load(): Promise<string>;
    /** Receives the whole text each time it has grown. */
    onText(text: string): void;
}
/** Follows a text that is published in chunks `{at, text}`, where `at` counts UTF-16 code units. */
export declare function streamText(connection: {
    readonly state?: string;
    subscribe(group: string, options: SubscriptionOptions): Subscription;
}, group: string, options: TextOptions): TextStream;
export {};
