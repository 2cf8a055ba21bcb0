// React hooks. Each effect releases exactly its own share, so StrictMode's second mount changes nothing.
import { useEffect, useRef, useState } from "react";
import { connect, type Connection, type Options, type PushError, type State, type Subscription, type SubscriptionOptions, type Why } from "./index.js";

const retryMs = 5000; // after a member list could not be loaded

/** Gives effects the value of the latest render without restarting them. */
function useLatest<T>(value: T): { readonly current: T } {
  const ref = useRef(value);
  useEffect(() => { ref.current = value; });
  return ref;
}

export interface ConnectionStatus {
  /** Undefined before the first effect, on the server, and without a URL. */
  connection?: Connection;
  state: State;
  why?: Why;
}

/**
 * Stays connected while the component is mounted. A new `url` makes a new connection, and `null` closes it.
 * The functions in `options` may change with every render. Share the connection through a context.
 */
export function useConnection(url: string | null, options: Partial<Options> = {}): ConnectionStatus {
  const latest = useLatest(options);
  const [status, setStatus] = useState<ConnectionStatus & { url: string }>();
  useEffect(() => {
    if (url === null) return undefined;
    const connection = connect(url, {
      ...latest.current,
      token: latest.current.token && (signal => latest.current.token?.(signal) ?? null),
      onMessage: message => latest.current.onMessage?.(message),
      onGap: gap => latest.current.onGap?.(gap),
      onPresence: presence => latest.current.onPresence?.(presence),
      onError: error => { (latest.current.onError ?? console.error)(error); },
      onState(state, why) {
        setStatus({ url, connection, state, why });
        latest.current.onState?.(state, why);
      },
    });
    setStatus({ url, connection, state: connection.state });
    return () => {
      connection.close();
      setStatus(undefined);
    };
  }, [url, latest]);
  return status?.url === url ? status : { state: url === null ? "closed" : "connecting" };
}

export interface SubscriptionStatus {
  /** Read its `pos` when you store the state that its messages have built. */
  subscription?: Subscription;
  /** The group's messages arrive. */
  ready: boolean;
  /** Why the group could not be joined. */
  error?: PushError;
}

/**
 * Subscribes to a group while the component is mounted, or to none for `null`. The handlers may change with
 * every render. `pos` is read when the group changes; after that the hook keeps the position itself.
 */
export function useSubscription(connection: Connection | undefined, group: string | null, options: SubscriptionOptions): SubscriptionStatus {
  const latest = useLatest(options);
  const previous = useRef<{ group: string; pos: string }>(undefined);
  const [status, setStatus] = useState<SubscriptionStatus & { group: string }>();
  useEffect(() => {
    if (group !== previous.current?.group) previous.current = undefined;
    if (!connection || group === null) return undefined;
    const subscription = connection.subscribe(group, {
      pos: previous.current?.pos ?? latest.current.pos,
      onMessage: message => latest.current.onMessage?.(message),
      onGap: gap => latest.current.onGap?.(gap),
      get onPresence() { return latest.current.onPresence; }, // its absence spares the subscription some gaps
    });
    let mounted = true;
    const report = (ready: boolean, error?: PushError): void => { if (mounted) setStatus({ group, subscription, ready, error }); };
    report(false);
    subscription.ready.then(() => { report(true); }, (error: unknown) => { report(false, error as PushError); });
    return () => {
      mounted = false;
      subscription.close();
      previous.current = { group, pos: subscription.pos };
      setStatus(undefined);
    };
  }, [connection, group, latest]);
  return status?.group === group ? status : { ready: false };
}

export interface PresenceStatus {
  /** The group's users in sorted order. Undefined until the first list has been loaded. */
  users?: string[];
  /** Why the group could not be joined, or why the latest list could not be loaded. */
  error?: unknown;
}

/**
 * Keeps the list of a presence group's users. Nodes report only joins and leaves, so `members` must fetch
 * the current users from your back end. It is called after joining, after each gap, and 5 s after it has failed.
 */
export function usePresence(connection: Connection | undefined, group: string | null, members: (group: string, signal: AbortSignal) => Promise<string[]>): PresenceStatus {
  const latest = useLatest(members);
  const [status, setStatus] = useState<PresenceStatus & { group: string }>();
  useEffect(() => {
    if (!connection || group === null) return undefined;
    let listed: string[] | undefined, error: unknown, retry: ReturnType<typeof setTimeout> | undefined;
    let loading = new AbortController(), loaded = false;
    const changes = new Map<string, boolean>(); // since the latest load began, so at least as new as its list
    const present = (): string[] | undefined => listed && [...new Set([...listed, ...changes.keys()])].filter(user => changes.get(user) ?? true).sort();
    const show = (): void => { setStatus({ group, users: present(), error }); };
    const cancel = (): void => {
      loading.abort();
      clearTimeout(retry);
    };
    const merge = (): void => {
      listed = present();
      changes.clear();
    };
    const load = async (): Promise<void> => {
      cancel();
      const { signal } = loading = new AbortController();
      merge();
      loaded = false;
      try {
        const users = await latest.current(group, signal);
        if (signal.aborted) return;
        [listed, error, loaded] = [users, undefined, true];
      } catch (thrown) {
        if (signal.aborted) return;
        error = thrown;
        retry = setTimeout(() => { void load(); }, retryMs);
      }
      show();
    };
    const subscription = connection.subscribe(group, {
      onGap: () => { void load(); },
      onPresence({ type, user }) {
        changes.set(user, type === "join");
        if (loaded) merge();
        show();
      },
    });
    let mounted = true;
    subscription.ready.then(() => { if (mounted) void load(); }, (refusal: unknown) => {
      error = refusal;
      if (mounted) show();
    });
    return () => {
      mounted = false;
      cancel();
      subscription.close();
      setStatus(undefined);
    };
  }, [connection, group, latest]);
  return status?.group === group ? status : {};
}
