import type { Message, Subscription, SubscriptionOptions } from "./api-0.9.0.js";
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
/** Recognizes the messages that a view has delivered, from the history or live. */
export declare class Delivered {
    #private;
    readonly group: string;
    /** The position in the store up to which all lines were delivered. Later lines are among the recent messages. */
    after: number;
    /** The history was read once. From then on, the page has shown its own lines, which the publisher sends with `except`. */
    loaded: boolean;
    constructor(group: string);
    isRecent({ id, storeSeq }: Message): boolean;
    /** The time tells a duplicate from a new message in a store that was set back. */
    isEarlier({ storeSeq, time }: Message): boolean;
    add({ id, storeSeq, time }: Message): void;
    advance({ storeSeq, time }: Pick<Message, "storeSeq" | "time">): void;
}
/** Subscribes with handlers that get the group's history first, and the missed part of it after each gap. `delivered` may be from an earlier subscription. */
export declare function withHistory<T extends WithHistory>(subscribe: (handlers: SubscriptionOptions) => T, options: SubscriptionOptions, disconnected: () => boolean, isOwn: (message: Message) => boolean, delivered?: Delivered): T;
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
