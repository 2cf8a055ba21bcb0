// React hooks. Each effect releases exactly its own share, so StrictMode's second mount changes nothing.
// React can also stop the effects of a view and keep its state, as <Activity> does, so the next effect continues the last.
import { useEffect, useRef, useState } from "react";
import { claimsOf } from "./claims.js";
import { errorOf } from "./errors.js";
import type { Options, PushError, State, Why } from "./index.js";
import type { Continuing } from "./lines.js";
import { connect, type Member, type Room, type RoomConnection, type RoomOptions } from "./rooms.js";

/** Gives effects the value of the latest render without restarting them. */
function useLatest<T>(value: T): { readonly current: T } {
  const ref = useRef(value);
  useEffect(() => { ref.current = value; });
  return ref;
}

/** A token's user and login. Both are undefined for a cookie. */
interface Login { sub?: unknown; sid?: unknown }

/** Asks the application who is logged in. */
async function loginOf(options: Partial<Options>, signal: AbortSignal): Promise<Login | undefined> {
  if (!options.token) return options.refreshCookie && await options.refreshCookie(signal) !== false ? {} : undefined;
  const token = await options.token(signal, false);
  if (token === null) return undefined;
  if (!token.trim()) throw new Error("the token function returned nothing");
  return claimsOf(token);
}

/** The user of each connection, as an object that stays the same until another user may have logged in. */
const users = new WeakMap<RoomConnection, object>();

export interface ConnectionStatus {
  /** Undefined before the first effect, on the server, and without a URL. */
  connection?: RoomConnection;
  state: State;
  why?: Why;
}

/**
 * Stays connected while the component is mounted. A new `url` makes a new connection, and `null` closes it.
 * After a logout, the first render with a new login connects again.
 * The functions in `options` may change with every render. Share the connection through a context.
 */
export function useConnection(url: string | null, options: Partial<Options> = {}): ConnectionStatus {
  const latest = useLatest(options);
  const [status, setStatus] = useState<ConnectionStatus & { url: string }>();
  const [logins, setLogins] = useState(0);
  const shown = useRef<Login>(undefined); // by the last token; undefined once the application has had none
  const user = useRef<{ sub?: unknown }>({});
  const previous = useRef<{ login: string; pos: string; view: object }>(undefined);
  const hasToken = !!options.token || !!options.refreshCookie;
  // While the connection is closed, each render asks whether there is a new login.
  useEffect(() => {
    if (status?.state !== "closed") return undefined;
    const render = new AbortController(), banned = !!status.why?.code;
    const reconnect = (login: Login): void => {
      if (login.sub === undefined || login.sub !== user.current.sub) user.current = { sub: login.sub };
      setLogins(logins + 1);
    };
    loginOf(latest.current, render.signal).then(login => {
      if (render.signal.aborted) return;
      if (!login) shown.current = undefined;
      else if (!banned || !shown.current || login.sub !== shown.current.sub || login.sid !== shown.current.sid) reconnect(login);
    }, () => {
      if (!render.signal.aborted && !banned) reconnect({}); // the connection retries, and reports the cause
    });
    return () => { render.abort(); };
  });
  useEffect(() => {
    const login = JSON.stringify([url, hasToken, logins]);
    if (login !== previous.current?.login) previous.current = undefined;
    if (url === null) return undefined;
    shown.current = {};
    const view = previous.current?.view ?? {};
    const connection = connect(url, {
      ...latest.current,
      ...{ view } satisfies Continuing,
      pos: previous.current?.pos ?? latest.current.pos,
      token: latest.current.token && (async (signal, refused) => {
        const token = latest.current.token ? await latest.current.token(signal, refused) : null;
        if (token) shown.current = claimsOf(token);
        user.current.sub ??= shown.current?.sub;
        return token;
      }),
      refreshCookie: latest.current.refreshCookie && (signal => latest.current.refreshCookie?.(signal)),
      get onMessage() { return latest.current.onMessage; }, // without a handler, messages are not acknowledged
      onGap: gap => latest.current.onGap?.(gap),
      onDelete: deletion => latest.current.onDelete?.(deletion),
      get onPresence() { return latest.current.onPresence; }, // its absence spares the connection some gaps
      onError: error => { (latest.current.onError ?? console.error)(error); },
      onState(state, why) {
        setStatus({ url, connection, state, why });
        latest.current.onState?.(state, why);
      },
    });
    users.set(connection, user.current);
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
  /** Why the group could not be joined, or why the subscription has ended. */
  error?: PushError;
}

/**
 * Subscribes to a group while the component is mounted, or to none for `null`. The handlers may change with
 * every render. `pos` is read when the group changes; after that the hook keeps the position itself.
 */
export function useSubscription(connection: RoomConnection | undefined, group: string | null, options: RoomOptions): SubscriptionStatus {
  const latest = useLatest(options);
  const previous = useRef<{ group: string; user?: object; pos: string; view: object }>(undefined);
  const [status, setStatus] = useState<SubscriptionStatus & { group: string }>();
  useEffect(() => {
    if (group !== previous.current?.group) previous.current = undefined;
    if (!connection || group === null) return undefined;
    const user = users.get(connection);
    if (user !== previous.current?.user) previous.current = undefined; // positions belong to one user
    const view = previous.current?.view ?? {};
    const subscription = connection.subscribe(group, {
      ...{ view } satisfies Continuing,
      pos: previous.current?.pos ?? latest.current.pos,
      history: latest.current.history,
      get onMessage() { return latest.current.onMessage; }, // without a handler, messages are not acknowledged
      onGap(gap) {
        const { reason, groups } = gap, own = groups?.includes(group);
        if (own && (reason === "removed" || reason === "forbidden" || reason === "group")) {
          report(false, errorOf({ code: reason, reason, message: `${group}: the user is no longer in the group` }));
        } else if (own && ended) { // a back end has added the user again
          report(true);
        }
        return latest.current.onGap?.(gap);
      },
      token: latest.current.token && ((signal, refused) => latest.current.token ? latest.current.token(signal, refused) : null),
      onAnswer: latest.current.onAnswer && (answer => latest.current.onAnswer?.(answer)),
      onMembers: latest.current.onMembers && ((members, crowded) => latest.current.onMembers?.(members, crowded)),
      onDelete: deletion => latest.current.onDelete?.(deletion),
      get onPresence() { return latest.current.onPresence; }, // its absence spares the subscription some gaps
    });
    let mounted = true, ended = false;
    const report = (ready: boolean, error?: PushError): void => {
      ended = !!error;
      if (mounted) setStatus({ group, subscription, ready, error });
    };
    report(false);
    subscription.ready.then(() => { if (!ended) report(true); }, (error: unknown) => { report(false, error as PushError); });
    return () => {
      mounted = false;
      subscription.close();
      previous.current = { group, user, pos: subscription.pos, view };
      setStatus(undefined);
    };
  }, [connection, group, latest]);
  if (status?.group !== group) return { ready: false };
  return connection?.state === "closed" ? { ...status, ready: false } : status;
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
