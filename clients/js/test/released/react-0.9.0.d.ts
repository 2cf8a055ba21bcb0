import type { Options, PushError, State, Why } from "./index-0.9.0.js";
import { type Member, type Room, type RoomConnection, type RoomOptions } from "./rooms-0.9.0.js";
export interface ConnectionStatus {
    /** Undefined before the first effect, on the server, and without a URL. */
    connection?: RoomConnection;
    state: State;
    why?: Why;
}
/**
 * Stays connected while the component is mounted. A new `url` makes a new connection, and `null` closes it.
 * The functions in `options` may change with every render. Share the connection through a context.
 */
export declare function useConnection(url: string | null, options?: Partial<Options>): ConnectionStatus;
export interface SubscriptionStatus {
    /** Has `publish`. Read its `pos` when you store the state that its messages have built. */
    subscription?: Room;
    /** The group's messages arrive. */
    ready: boolean;
    /** Why the group could not be joined. */
    error?: PushError;
}
/**
 * Subscribes to a group while the component is mounted, or to none for `null`. The handlers may change with
 * every render. `pos` is read when the group changes; after that the hook keeps the position itself.
 */
export declare function useSubscription(connection: RoomConnection | undefined, group: string | null, options: RoomOptions): SubscriptionStatus;
export interface PresenceStatus extends SubscriptionStatus {
    /** The group's members on all nodes, sorted by `user`. Undefined until the first list has come. */
    members?: Member[];
    /** The group has too many members for a list. */
    crowded?: boolean;
}
/** Subscribes to a presence group like `useSubscription`, and keeps its list of members. */
export declare function usePresence(connection: RoomConnection | undefined, group: string | null, options?: RoomOptions): PresenceStatus;
