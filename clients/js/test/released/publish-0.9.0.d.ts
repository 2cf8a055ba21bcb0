export interface Message {
    /** To whom: one of the four. */
    user?: string;
    users?: string[];
    group?: string;
    groups?: string[];
    /** Any JSON. */
    data: unknown;
    /** The same id to the same user or group is sent once a minute; by default each message has its own. */
    id?: string;
    /** Which policy a full queue applies. */
    class?: "normal" | "volatile" | "stored";
    /** Not sent when it has waited longer: `"250ms"`, `"30s"` or seconds. */
    ttl?: string | number;
    /** For a stored message to users: the back end gets the event `unacked` after this time, as `"30s"` or seconds. */
    ack_timeout?: string | number;
    /** When the event happened, as a date or in milliseconds since 1970. The delay then counts from there, so that a late back end shows. */
    event_time?: Date | string | number;
    /** Replaces a waiting message of the same key, with policy `coalesce`. */
    key?: string;
    /** An event name and an author, passed on to clients. */
    event?: string;
    from?: string;
    /** The connection to leave out: the `id` of a connection of `pushfleet/rooms`. */
    except?: string;
    /** Keeps the message as its group's last value for new subscribers. The data `null` clears that value. */
    retain?: boolean;
}
/** What became of a message, in connections but for `absent`, `kept` and `stored`, which count users. */
export interface Result {
    delivered: number;
    absent?: number;
    /** Of these, held for a client that may come back. */
    kept?: number;
    stored?: number;
    /** Place of the one message that was stored, by which an event `ack` says that its user has it. */
    seq?: number;
    /** By reason, as in docs/protocol.md. */
    dropped?: Record<string, number>;
    /** Not known in time. A stored message is sent again instead. */
    pending?: number;
    /** Set in the `result` of an error: a message of the class `stored` is not known to be on disk for all its recipients. */
    notStored?: boolean;
}
export interface Options {
    /** For the address of `pushfleetd --api`; the private listener needs none. */
    token?: string | (() => string | Promise<string>);
    fetch?: typeof fetch;
}
export interface Publisher {
    /**
     * Sends a message after all earlier ones. Rejects with the node's `code` if the node refuses the message,
     * `unreachable` if no node accepted the message within 45 s, `busy` if 10,000 are unanswered, `bad_json` if it is not JSON,
     * and `mismatch` if a proxy has changed the request. A message of the class `stored` resolves only if it is stored for all
     * its recipients. Otherwise the error's `result` has the counts so far, and sending it again with the same `id` completes it.
     */
    readonly send: (message: Message) => Promise<Result>;
    /** Resolves when at most so many messages are unanswered: before the end, or before the next of very many. */
    readonly flush: (atMost?: number) => Promise<void>;
}
/**
 * @param nodes addresses of the server API, such as `http://127.0.0.1:7401`. The publisher switches to the next
 * address when a node does not respond, or when an address has no publish API.
 */
export declare function publisher(nodes: string | string[], options?: Options): Publisher;
