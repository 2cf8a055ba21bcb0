import { type Connection, type Message, type Options, type Subscription, type SubscriptionOptions } from "./index-0.9.0.js";
export { streamText, type SavedText, type TextOptions, type TextStream } from "./views-0.9.0.js";
/** A user in a presence group. `info` is the `member_info` claim of their token. */
export interface Member {
    user: string;
    info?: unknown;
}
export interface RoomOptions extends SubscriptionOptions {
    /**
     * Gets a subscription token for the group, at the join and after each reconnect. The token must last 30 s or more.
     * A failure is retried. `null` joins without a token, which ends the subscription if no other right allows the group.
     */
    token?(): string | null | Promise<string | null>;
    /**
     * Receives all members of a presence group, sorted by `user`, after the join and after each change. It is called
     * at once, even while another handler runs. While the group is `crowded`, the list is empty.
     */
    onMembers?(members: Member[], crowded: boolean): void;
    /**
     * Gives `onMessage` the group's stored messages before the live messages, and the missed ones after a gap. `onGap` is
     * still called if other messages may be missing, or the history is incomplete.
     * `ready` waits for the history, and rejects like `history`.
     */
    history?: boolean;
}
/** Stored messages of a group, oldest first. */
export interface HistoryPage {
    /** `seq` is a message's position in the store. */
    messages: (Message & {
        seq: number;
    })[];
    /** Ask again after the last `seq`. */
    more: boolean;
    /** The store no longer has some of the messages after the position. */
    missed: boolean;
}
export interface Room extends Subscription {
    /** Fetches the group's stored messages after a `seq`, or from the oldest. Rejects like `up`, or with `forbidden` or `no_inbox`. */
    readonly history: (after?: number) => Promise<HistoryPage>;
    /**
     * Sends a message to the group's other connections, or with `echo` to all. Resolves when the node has it. Rejects
     * like `up`, or with `forbidden` or `rate`.
     */
    readonly publish: (event: string, data: unknown, options?: {
        echo?: boolean;
    }) => Promise<void>;
}
export interface RoomConnection extends Connection {
    /** Names the current connection for a message's `except`. Undefined until the first connection is open. */
    readonly id: string | undefined;
    readonly subscribe: (group: string, options: RoomOptions) => Room;
}
/** Connects like the core's `connect`. The connection's subscriptions have the features of rooms. */
export declare function connect(url: string, options?: Partial<Options>): RoomConnection;
