import { type Connection, type Message, type Options, type Subscription, type SubscriptionOptions } from "./index-0.3.0.js";
export interface Member {
    user: string;
    info?: unknown;
}
export interface RoomOptions extends SubscriptionOptions {
    token?(): string | null | Promise<string | null>;
    onMembers?(members: Member[], crowded: boolean): void;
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
