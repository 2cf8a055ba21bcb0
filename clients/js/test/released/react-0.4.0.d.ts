import type { Options, PushError, State, Why } from "./index-0.4.0.js";
import { type Member, type Room, type RoomConnection, type RoomOptions } from "./rooms-0.4.0.js";
export interface ConnectionStatus {
    connection?: RoomConnection;
    state: State;
    why?: Why;
}
export declare function useConnection(url: string | null, options?: Partial<Options>): ConnectionStatus;
export interface SubscriptionStatus {
    subscription?: Room;
    ready: boolean;
    error?: PushError;
}
export declare function useSubscription(connection: RoomConnection | undefined, group: string | null, options: RoomOptions): SubscriptionStatus;
export interface PresenceStatus extends SubscriptionStatus {
    members?: Member[];
    crowded?: boolean;
}
export declare function usePresence(connection: RoomConnection | undefined, group: string | null, options?: RoomOptions): PresenceStatus;
