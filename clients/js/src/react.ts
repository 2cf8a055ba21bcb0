// React hooks. Each effect releases exactly its own share, so StrictMode's second mount changes nothing.
// React can also stop the effects of a view and keep its state, as <Activity> does, so the next effect continues the last.
import { useEffect, useRef, useState } from "react";
import type { Options, PushError, State, Why } from "./index.js";
import type { Continuing } from "./lines.js";
import { connect, type Member, type Room, type RoomConnection, type RoomOptions } from "./rooms.js";

/** Gives effects the value of the latest render without restarting them. */
function useLatest<T>(value: T): { readonly current: T } {
  const ref = useRef(value);
  useEffect(() => { ref.current = value; });
  return ref;
}

async function isLoggedIn(options: Partial<Options>, signal: AbortSignal): Promise<boolean> {
  if (options.token) return !!await options.token(signal);
  return !!options.refreshCookie && await options.refreshCookie(signal) !== false;
}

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
export function useConnection(url: string | null, options: Partial<Options> = {}): ConnectionStatus {
  const latest = useLatest(options);
  const [status, setStatus] = useState<ConnectionStatus & { url: string }>();
  const [logins, setLogins] = useState(0);
  const opened = useRef(false);
  const previous = useRef<{ login: string; pos: string; view: object }>(undefined);
  const hasToken = !!options.token || !!options.refreshCookie;
  // Before the first login, each render asks whether there is a token now.
  useEffect(() => {
    if (opened.current || !["no token", "no cookie"].includes(status?.why?.reason ?? "")) return undefined;
    const render = new AbortController();
    isLoggedIn(latest.current, render.signal).then(loggedIn => {
      if (loggedIn && !render.signal.aborted) setLogins(logins + 1);
    }, () => {
      if (!render.signal.aborted) setLogins(logins + 1); // the connection retries, and reports the cause
    });
    return () => { render.abort(); };
  });
  useEffect(() => {
    const login = JSON.stringify([url, hasToken, logins]);
    if (login !== previous.current?.login) previous.current = undefined;
    if (url === null) return undefined;
    opened.current = false;
    const view = previous.current?.view ?? {};
    const connection = connect(url, {
      ...latest.current,
      ...{ view } satisfies Continuing,
      pos: previous.current?.pos ?? latest.current.pos,
      token: latest.current.token && (signal => latest.current.token?.(signal) ?? null),
      refreshCookie: latest.current.refreshCookie && (signal => latest.current.refreshCookie?.(signal)),
      get onMessage() { return latest.current.onMessage; }, // without a handler, messages are not acknowledged
      onGap: gap => latest.current.onGap?.(gap),
      get onPresence() { return latest.current.onPresence; }, // its absence spares the connection some gaps
      onError: error => { (latest.current.onError ?? console.error)(error); },
      onState(state, why) {
        opened.current ||= state === "open";
        setStatus({ url, connection, state, why });
        latest.current.onState?.(state, why);
      },
    });
    setStatus({ url, connection, state: connection.state });
    return () => {
      const ended = connection.state === "closed"; // for example, because the user has changed
      connection.close();
      previous.current = ended ? undefined : { login, pos: connection.pos, view };
      setStatus(undefined);
    };
  }, [url, latest, hasToken, logins]);
  return status?.url === url ? status : { state: url === null ? "closed" : "connecting" };
}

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
export function useSubscription(connection: RoomConnection | undefined, group: string | null, options: RoomOptions): SubscriptionStatus {
  const latest = useLatest(options);
  const previous = useRef<{ group: string; pos: string; view: object }>(undefined);
  const [status, setStatus] = useState<SubscriptionStatus & { group: string }>();
  useEffect(() => {
    if (group !== previous.current?.group) previous.current = undefined;
    if (!connection || group === null) return undefined;
    const view = previous.current?.view ?? {};
    const subscription = connection.subscribe(group, {
      ...{ view } satisfies Continuing,
      pos: previous.current?.pos ?? latest.current.pos,
      history: latest.current.history,
      get onMessage() { return latest.current.onMessage; }, // without a handler, messages are not acknowledged
      onGap: gap => latest.current.onGap?.(gap),
      token: latest.current.token && (() => latest.current.token?.() ?? null),
      onMembers: latest.current.onMembers && ((members, crowded) => latest.current.onMembers?.(members, crowded)),
      get onPresence() { return latest.current.onPresence; }, // its absence spares the subscription some gaps
    });
    let mounted = true;
    const report = (ready: boolean, error?: PushError): void => { if (mounted) setStatus({ group, subscription, ready, error }); };
    report(false);
    subscription.ready.then(() => { report(true); }, (error: unknown) => { report(false, error as PushError); });
    return () => {
      mounted = false;
      subscription.close();
      previous.current = { group, pos: subscription.pos, view };
      setStatus(undefined);
    };
  }, [connection, group, latest]);
  return status?.group === group ? status : { ready: false };
}

export interface PresenceStatus extends SubscriptionStatus {
  /** The group's members on all nodes, sorted by `user`. Undefined until the first list has come. */
  members?: Member[];
  /** The group has too many members for a list. */
  crowded?: boolean;
}

/** Subscribes to a presence group like `useSubscription`, and keeps its list of members. */
export function usePresence(connection: RoomConnection | undefined, group: string | null, options: RoomOptions = {}): PresenceStatus {
  const [list, setList] = useState<{ connection: unknown; group: unknown; members: Member[]; crowded: boolean }>();
  const status = useSubscription(connection, group, {
    ...options,
    onMembers(members, crowded) {
      setList({ connection, group, members, crowded });
      options.onMembers?.(members, crowded);
    },
  });
  return list?.group === group && list.connection === connection ? { ...status, members: list.members, crowded: list.crowded } : status;
}
