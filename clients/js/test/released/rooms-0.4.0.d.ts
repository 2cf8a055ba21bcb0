import { type Connection, type Message, type Options, type Subscription, type SubscriptionOptions } from "./index-0.4.0.js";
export interface Member {
    user: string;
    info?: unknown;
}
export interface RoomOptions extends SubscriptionOptions {
    token?(): string | null | Promise<string | null>;
    onMembers?(members: Member[], crowded: boolean): void;
    history?: boolean;
}
export interface HistoryPage {
    messages: (Message & {
        seq: number;
    })[];
    more: boolean;
    missed: boolean;
}
export interface Room extends Subscription {
    readonly history: (after?: number) => Promise<HistoryPage>;
    readonly publish: (event: string, data: unknown, options?: {
        echo?: boolean;
    }) => Promise<void>;
}
export interface RoomConnection extends Connection {
    readonly id: string | undefined;
    readonly subscribe: (group: string, options: RoomOptions) => Room;
}
export declare function connect(url: string, options?: Partial<Options>): RoomConnection;
export interface SavedText {
    text: string;
    pos: string;
}
export interface TextStream extends Pick<Subscription, "ready" | "close"> {
    readonly save: () => SavedText;
}
export interface TextOptions {
    saved?: SavedText | null;
    load(): Promise<string>;
    onText(text: string): void;
}
export declare function streamText(connection: {
    readonly state?: string;
    subscribe(group: string, options: SubscriptionOptions): Subscription;
}, group: string, options: TextOptions): TextStream;
