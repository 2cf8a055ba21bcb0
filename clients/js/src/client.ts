import { backoffMs } from "./backoff.js";
import { claimsOf } from "./claims.js";
import { errorOf, rethrow } from "./errors.js";
import { Groups } from "./groups.js";
import { newInbox } from "./inbox.js";
import type { Connection, Options, State, Why } from "./api.js";
import { openSocket, request, targetOf, type Events, type Extension, type Frame } from "./lines.js";
import { coversStore, withTickets } from "./position.js";

const steadyMs = 5000; // open for so long, a connection counts as good
const answerMs = 5000; // for a line to show that it is alive
const refreshMs = 10_000; // for a new token that a refused bind waits for, and up to four times that after failures
const requestMs = 10_000; // for a request in place of a command
const offlineMs = 60_000; // between attempts of a machine that says it is offline: it errs
const drainMs = 900_000; // for which the addresses of a drain are good
const ackMs = 1000; // for further messages to share an acknowledgement
const outageMs = 5000; // without a connection, before a failure is reported
const reportMs = 15_000; // between two reports of one stage, and more during a long outage
const reportMaxMs = 90_000;
const overdueMs = 3000; // for which a message may wait for its handlers
const receiptMessages = 200; // that pay for a receipt in a frame of its own
const foreverMs = 2e9; // nearly the longest timer

/** A token whose `nbf` is still ahead will work later, while a new token would be just as early. */
const early = (reason = ""): boolean => /\bnbf\b/.test(reason);

/** One line of at most 8 KiB that is no HTML. A proxy would refuse a longer token before the node can name the cause. */
const plausible = /^[^<].{0,8191}$/;

/** The answer to a command that could not be sent, or whose connection ended first. */
const unsent = (code: string): Frame => ({ code, message: code.replace("_", " ") });

/** The reasons for a response that no node has written. */
const byProxy = /from a (proxy|node)$/;

/** What wakes a page, or tells of its network. */
const signs = ["online", "offline", "visibilitychange", "pageshow", "pagehide"];

type Window = Partial<Pick<EventTarget, "addEventListener">> & {
  location?: { href: string };
  document?: { hidden: boolean };
  navigator?: { onLine?: boolean; userAgent?: string; connection?: { type?: string } };
  WebSocket?: Options["WebSocket"];
  chrome?: { runtime?: { id?: string } };
};
const page = globalThis as Window;

const enum Timer { attempt, silence, answer, token, refresh, ack, behind }

/** Lets the nodes see a page that keeps replacing its client. */
const pageId = Math.random();

/** Opens a connection. Its state is in a closure, which minifies better than fields do, and works behind a reactive proxy. */
export function newClient(url: string, options: Partial<Options> & Extension): Connection {
  // Only a relative URL needs the URL class, which is incomplete in React Native.
  const absolute = /^(http|ws)s?:\/\//.test(url) ? url : new URL(url, page.location?.href).href;
  const [, base = "", search = ""] = /^([^?#]*)\??([^#]*)/.exec(absolute) ?? [];
  const home = base.replace(/^ws/, "http"); // the URL without its query, with the scheme http or https
  const query = search.split("&").filter(parameter => parameter && !parameter.startsWith("subscribe=")); // the application's
  const socket = options.WebSocket ?? page.WebSocket;
  let state: State = "connecting";
  const timers = new Map<Timer, ReturnType<typeof setTimeout>>();
  const life = new AbortController(); // until closed

  let line = new AbortController(); // the present attempt, and what comes of it
  let send: ((command: object) => void) | undefined; // on an open WebSocket
  const answers = new Map<number, (answer: Frame) => void>(); // of its commands
  let commands = 0;
  let opened = 0; // when, 0: not yet
  let quiet = false; // nothing heard since the timer of silence was set
  let pingMs = 0;
  let said = ""; // by the node, of why it will close

  let detours: string[] = []; // to try before its own address, the present one first
  let until = 0; // when they are too old
  let at = ""; // where the present attempt goes
  let advice: number | undefined; // how long to wait if this line breaks, or the node refuses it

  let newest = options.pos ?? ""; // of the newest frame
  let acked = newest; // position up to which the node knows that messages were handled
  let token: string | undefined; // empty if it is in a cookie that refreshCookie has set
  let lastToken: string | undefined; // the newest token, even after the refusal of a request
  let stale = false; // the next call of token() must not return it again
  let subject: unknown; // of the first token
  let recipient: string | undefined; // the user of the messages so far
  let fresh = false; // the token has not served yet
  let tooEarly = false; // a login with the token was refused as too early
  let refreshing: Promise<boolean> | undefined;
  let tries = 0; // since a connection was good

  const id = String(Math.random()); // tells clients apart in reports without a user
  const nextReport: Record<string, number> = {}; // by stage
  let reached = ""; // the stage that the present attempt has reached
  let down = 0; // when the first attempt of this outage began, or 0
  let left = Date.now(); // since when the client has had no connection
  let reported = false; // a failure of this outage
  let forbidden = false; // by the page's Content-Security-Policy

  // WebSocket is for those whom it reaches. If it fails where a request gets through, requests do.
  let byRequest = false; // the present attempt
  let shut = 0; // the last attempts were so many WebSockets that did not reach a node
  let blocked = false; // a request got through since one did
  let socketMs = 10_000; // until a WebSocket is tried in place of a working request; doubles with each try
  let buffered = false; // streams do not arrive before their end
  let polled = false; // the last open connection used polls

  const arrivals = new Map<Frame, number>(); // of the messages that the handlers have not finished
  let [count, totalMs, longestMs] = [0, 0, 0]; // of the messages that were handled since the last receipt
  let unpaid = 0; // messages that may be handled before a receipt gets a frame of its own
  let awake = 0; // when the page last woke up

  const inbox = newInbox(newest, options.concurrent, ackSoon, arrivals, onHandled, tell);
  const groups = new Groups(inbox, options, {
    ask: options.extend?.(ask, reconnect, tell) ?? ask,
    isOpen: () => !!opened,
    refresh,
    reconnect,
    hasMissed,
    report: reportError,
  });
  for (const sign of signs) page.addEventListener?.(sign, onSign, { signal: life.signal });
  page.addEventListener?.("securitypolicyviolation", event => {
    const { blockedURI, disposition } = event as Event & { blockedURI: string; disposition: string };
    forbidden ||= disposition === "enforce" && at.startsWith(blockedURI.replace(/^ws/, "http").replace(/\?.*/, ""));
  }, { signal: life.signal });
  schedule(Timer.attempt, 0, attempt); // the caller has no connection yet

  return {
    get state() { return state; },
    get pos() { return inbox.pos; },
    bind: group => groups.bind(group),
    unbind: group => { groups.unbind(group); },
    subscribe: (group, handlers) => groups.subscribe(group, handlers),
    up, check, close,
  };

  async function up(data: unknown): Promise<void> {
    const answer = await ask({ type: "up", data });
    if (answer.code) throw errorOf(answer);
  }

  function check(): void {
    if (state === "waiting") void attempt();
    if (state === "open") probe();
  }

  function close(): void {
    ack();
    state = "closed";
    end();
    inbox.clear();
  }

  function httpFetch(target: Parameters<typeof fetch>[0], init?: RequestInit): Promise<Response> {
    const { credentials } = options;
    return (options.fetch ?? fetch)(target, { ...init, ...credentials && { credentials } });
  }

  // A page was woken, or its network has changed.
  function onSign({ type }: Event): void {
    awake = Date.now();
    if (type === "pagehide") { // with an open line the browser could not keep it to go back to
      ack();
      lost(1001, type, foreverMs);
    } else if (type === "visibilitychange" && page.document?.hidden) {
      return;
    } else if (state === "open") {
      probe();
    } else if (type === "online" || state === "waiting" && type !== "offline") {
      schedule(Timer.attempt, Math.random() * 1000, attempt); // others are woken too
    }
  }

  function setState(next: State, why?: Why): void {
    if (state === next && next !== "waiting") return;
    state = next;
    try {
      options.onState?.(state, why);
    } catch (error) {
      rethrow(error);
    }
  }

  function reportError(refusal: Frame): void {
    try {
      (options.onError ?? console.error)(errorOf(refusal));
    } catch (thrown) {
      rethrow(thrown);
    }
  }

  /** Tells the nodes that the user is not served. A report has nothing of the application's data. */
  function tell(stage: string, reason: string, waited = 0): void {
    const now = Date.now();
    if (now < (nextReport[stage] ?? 0) || page.navigator?.onLine === false) return;
    nextReport[stage] = now + Math.min(reportMaxMs, reportMs + (opened ? 0 : waited));
    const client = ["client=", "version="].flatMap(name => query.find(parameter => parameter.startsWith(name))?.slice(name.length) ?? []).join("/");
    const report = { type: "report", stage, reason, waited_ms: waited, client: (client || page.navigator?.userAgent)?.slice(0, 200), id };
    if (opened && send) void ask(report);
    else void post(report);
  }

  /** A body of plain text needs no preflight, so a report also leaves a page whose origin the node does not list. */
  async function post(report: { stage: string; sample?: string }): Promise<void> {
    const { reportUrl } = options;
    reported = !opened;
    try {
      const { ok } = await httpFetch(reportUrl ?? home + "?report=1", { method: "POST", body: JSON.stringify({ ...report, ...!reportUrl && { token } }), keepalive: true });
      if (!ok) nextReport[report.stage] = Date.now() + reportMaxMs;
    } catch { /* the next report follows by itself */ }
  }

  /** Returns for how long somebody has waited since a time. Nobody waits in a hidden page, or while the device sleeps. */
  function waitedSince(time = Date.now()): number {
    return page.document?.hidden ? 0 : Date.now() - Math.max(time, awake);
  }

  function onHandled(arrival: number): void {
    count++;
    totalMs += waitedSince(arrival);
    longestMs = Math.max(longestMs, waitedSince(arrival));
  }

  /** Returns the longest wait for the handlers since the last receipt, including the oldest unfinished message. */
  function longestWait(): number {
    const [oldest] = arrivals.values();
    return Math.max(longestMs, waitedSince(oldest));
  }

  /** Returns the field `handled` of a command, and begins the next receipt. */
  function receipt(): number[] {
    const handled = [count, totalMs, longestWait()];
    count = totalMs = longestMs = 0;
    unpaid = receiptMessages;
    return handled;
  }

  /** Tells the node whenever the handlers are behind. */
  function watchHandlers(): void {
    if (timers.has(Timer.behind) || !arrivals.size && longestMs <= overdueMs) return;
    schedule(Timer.behind, overdueMs + 100, () => {
      stop(Timer.behind);
      if (longestWait() > overdueMs) {
        if (send) send({ type: "ping", handled: receipt() });
        else tell("handler", "timeout", receipt()[2]);
      }
      watchHandlers();
    });
  }

  function schedule(timer: Timer, ms: number, then: () => unknown): void {
    const due = Date.now() + ms;
    stop(timer);
    timers.set(timer, setTimeout(() => {
      if (Date.now() > due + 1000) awake = Date.now(); // the device has slept
      then();
    }, Math.min(ms, foreverMs)));
  }

  function stop(timer: Timer): void {
    clearTimeout(timers.get(timer));
    timers.delete(timer);
  }

  function hangUp(): void {
    line.abort("closed"); // an exception would cost a stack trace
    for (const [timer] of timers) stop(timer);
    send = undefined;
    for (const answer of answers.values()) answer(unsent("no_connection"));
    tooEarly = false;
    if (steady()) tries = 0;
    if (opened) left = Date.now();
    opened = 0;
  }

  function steady(): boolean {
    return !!opened && Date.now() - opened > steadyMs;
  }

  /** Replaces the request, because its groups have changed. Calls in the same turn share the new request. */
  function reconnect(newToken?: boolean, refused = false): void {
    if (state !== "open" && state !== "connecting") return;
    if (newToken) token = undefined;
    stale ||= refused;
    hangUp();
    schedule(Timer.attempt, 0, attempt);
    setState("connecting");
  }

  async function attempt(): Promise<void> {
    hangUp();
    const { signal } = line = new AbortController();
    setState("connecting");
    if (state === "closed") return; // by the handler
    // The longer it has failed, the more others wait for the same node.
    schedule(Timer.attempt, 10_000 + backoffMs(tries), timedOut);
    try {
      byRequest = false; // a slow token says nothing about streams
      fresh = false;
      down ||= Date.now();
      reached = "token";
      const renews = token === undefined && (options.token ?? options.refreshCookie);
      if (!renews || await renew(signal)) await open(signal);
    } catch (error) {
      if (signal.aborted) return;
      token = undefined; // it may be what no line takes
      lost(1006, String(error));
    }
  }

  /** A proxy may be buffering a stream that times out, so a poll follows at once. */
  function timedOut(): void {
    const stream = byRequest && !buffered, before = shut;
    if (byRequest) buffered = stream || polled;
    lost(1006, "timed out", stream ? 0 : undefined);
    if (stream) shut = before;
  }

  /** Gets a new token or cookie; false if there is none or it comes too late. */
  async function renew(signal: AbortSignal): Promise<boolean> {
    const given = await options.token?.(signal, stale);
    const text = given?.trim() ?? ""; // a newline is not allowed in a WebSocket's subprotocol
    const loggedIn = options.token ? given !== null : await options.refreshCookie?.(signal) !== false;
    if (signal.aborted) return false;
    if (!loggedIn) {
      end({ reason: options.token ? "no token" : "no cookie" });
      return false;
    }
    if (options.token && !plausible.test(text)) {
      stale = true;
      throw new Error("the token function returned HTML, nothing or too much");
    }
    const { sub } = claimsOf(text);
    subject ??= sub;
    if (sub && sub !== subject) {
      end({ reason: "user changed" });
      return false;
    }
    stale = text === lastToken; // it comes from a cache
    token = lastToken = text;
    return fresh = true;
  }

  async function open(signal: AbortSignal): Promise<void> {
    const on: Events = {
      frame: frame => { if (!signal.aborted) onFrame(frame); },
      end: (code, reason, pause) => { if (!signal.aborted) lost(code, said || reason, said ? advice : pause); },
    };
    said = "";
    reached = "connect";
    byRequest = !socket || shut > (blocked ? 0 : 1);
    if (Date.now() > until) detours = [];
    at = detours[0] ?? home;
    if (!detours.length && home.endsWith("/v1/dispatch")) {
      await request(httpFetch, [address()], token, signal, { ...on, frame: answer => { steer(answer); } });
      if (!detours.length) on.end(1006, "no address");
      if (!signal.aborted) await open(signal);
      return;
    }
    let poll = byRequest && buffered ? 1 : 0; // seconds; the first one shows whether it gets through
    do {
      await options.prepare?.(byRequest, poll);
      if (signal.aborted) return;
      const target = targetOf(address(poll), groups.parameters(byRequest));
      if (socket && !byRequest) {
        send = openSocket(socket, target, token, signal, on);
        return;
      }
      await request(httpFetch, target, token, signal, on);
      poll &&= Math.ceil(pingMs / 1000);
    } while (poll && opened && signal === line.signal);
    on.end(1006, "the response ended");
  }

  /** Notes where to go next. A token that went by TLS goes nowhere without. */
  function steer({ urls = [], ttl_ms = drainMs }: Frame): void {
    detours = urls.filter(url => url.startsWith("https:") || !home.startsWith("https:"));
    until = Date.now() + ttl_ms;
  }

  function address(poll?: number): string {
    return urlWith({
      resume: 1,
      reports: 1,
      ...!opened && { waited: waitedSince(left), page: pageId, samples: +!!options.reportUrl },
      ping: "text",
      // A network asks for adaptive heartbeats, but Chrome stops an extension's worker after 30 s without a message.
      ...!page.chrome?.runtime?.id && { network: page.navigator?.connection?.type ?? "other" },
      last: newest,
      ...inbox.pos !== newest && { ack: 0 }, // a position acknowledges the messages before it, but handlers have not finished them
      ...poll && { poll },
      ...!options.onMessage && { tries: 0 }, // messages that reach no handler must not be parked
    });
  }

  function urlWith(own: Record<string, string | number>): string {
    return `${at}?${[
      ...query.filter(parameter => !(parameter.replace(/=.*/, "") in own)),
      ...Object.entries(own).map(([name, value]) => `${name}=${encodeURIComponent(value)}`),
    ].join("&")}`;
  }

  function onFrame(frame: Frame): void {
    if (!opened && !frame.type) { // a node starts with a hello or an error
      lost(1006, "the response is not from a node");
      return;
    }
    if (frame.user && (frame.type === "hello" || !frame.type && frame.pos)) { // a cookie does not show its user
      recipient ??= frame.user;
      if (frame.user !== recipient) {
        end({ reason: "user changed" });
        return;
      }
    }
    if (frame.store_seq) frame.storeSeq = frame.store_seq;
    if (frame.pos) frame.pos = withTickets(frame.pos, newest);
    options.onFrame?.(frame);
    quiet = false;
    stop(Timer.answer);
    newest = frame.pos ?? newest;
    pingMs = frame.ping_ms ?? pingMs;
    if (!opened) advice = frame.retry_ms; // of a hello or a refusal
    if (frame.ref) answers.get(frame.ref)?.(frame);
    else if (frame.type === "drain") steer(frame);
    else if (frame.type === "close") lost(Number(frame.code), String(frame.reason));
    else if (frame.type === "error" && !opened) said = `${frame.code}: ${frame.message}`;
    else if (frame.type === "error") reportError(frame);
    else groups.receive(frame);
    if (frame.type === "hello") hello(frame);
    else if (frame.ping_ms) listen();
    if (opened) watchHandlers();
  }

  function hello({ ping_ms, ttl_ms, pos, subscribed, refused, sample }: Frame): void {
    if (byRequest && socket && !blocked) {
      trySocket();
      return;
    }
    pingMs = ping_ms ?? 25_000;
    if (!opened && inbox.pos === pos) acked = pos; // the node knows its own position
    if (opened) { // the next poll
      groups.connected(subscribed, refused, true);
      return;
    }
    opened = Date.now();
    down = 0;
    if (sample ?? reported) void post({ stage: "open", sample }); // only the client can end its report
    forbidden = false;
    blocked &&= byRequest;
    // An overloaded node fails WebSockets just as a firewall does, so the fallback is not for good.
    if (blocked) schedule(Timer.attempt, socketMs * (1 + Math.random()), trySocket);
    else stop(Timer.attempt);
    polled = byRequest && buffered;
    listen();
    renewIn(ttl_ms);
    groups.connected(subscribed, refused);
    if (opened) setState("open"); // unless a handler has ended the connection
  }

  /** Replaces a request that got through with a WebSocket. If that fails, a request follows at once. */
  function trySocket(): void {
    socketMs *= 2;
    blocked = true; // unless the WebSocket opens
    shut = 0;
    tries = 0; // the node is reachable, so the failures were those of other transports
    void attempt();
  }

  /** Sees to it that something is heard; a timer that is late has slept. */
  function listen(): void {
    const due = Date.now() + pingMs;
    schedule(Timer.silence, pingMs, () => {
      if (quiet || Date.now() > due + answerMs) probe();
      quiet = true;
      ack();
      if (count > unpaid) send?.({ type: "ping", handled: receipt() });
      listen();
    });
  }

  /** Tells what was handled, so that stored messages do not come again to a page without a position. */
  function ack(): void {
    if (!opened || inbox.pos === acked) return;
    acked = inbox.pos;
    if (!token && query.includes("guest=1")) return; // the node keeps nothing for a guest
    if (send) {
      send({ type: "ack", pos: inbox.pos, handled: receipt() });
    } else if (coversStore(inbox.pos)) {
      void askByRequest({ last: inbox.pos, ack: "only" }).then(({ code }) => {
        if (code) acked = ""; // the next heartbeat tries again
      });
    }
  }

  function ackSoon(urgent: boolean): void {
    if (urgent && send) ack();
    if (!opened || inbox.pos === acked || !coversStore(inbox.pos) || timers.has(Timer.ack)) return;
    schedule(Timer.ack, ackMs, () => {
      stop(Timer.ack);
      ack();
    });
  }

  /** Makes a request in place of a command, and resolves like `ask`. The request outlives the page. */
  async function askByRequest(parameters: Record<string, string | number>): Promise<Frame> {
    let answer: Frame = {};
    const limit = (AbortSignal as Partial<typeof AbortSignal>).timeout?.(requestMs); // React Native may lack it
    await request((target, init) => httpFetch(target, { ...init, keepalive: true }), [urlWith({ ...parameters, tries: 0 })], token, limit, {
      frame: frame => { if (frame.ref) answer = frame; },
      end: code => { answer = { code }; },
    });
    return answer;
  }

  async function hasMissed(group: string, after: number): Promise<boolean> {
    const { messages, missed } = await (send
      ? ask({ type: "history", group, after, resume: true, changes: true })
      : askByRequest({ subscribe: group + "@", history: after, history_resume: 1, history_changes: 1 }));
    return messages?.length !== 0 || !!missed;
  }

  /** Ends the connection unless the node answers a ping. */
  function probe(again = true): void {
    if (timers.has(Timer.answer)) return;
    send?.({ type: "ping" });
    const due = Date.now() + answerMs;
    schedule(Timer.answer, answerMs, () => {
      stop(Timer.answer);
      // After a sleep the answer may be unread. In a throttled tab every timer is late, so ask only once more.
      if (again && Date.now() > due + 1000) probe(false);
      else lost(1006, "silence");
    });
  }

  /** Logs in with a new token before the present one expires. Only a new request can show a new cookie or certificate. */
  function renewIn(ttl?: number): void {
    if (!ttl || !send || !options.token) return;
    const margin = Math.min(ttl / 2, 30_000 * (1 + Math.random()));
    const again = (): void => {
      schedule(Timer.token, 5000, again); // unless this login succeeds
      void refresh(false);
    };
    schedule(Timer.token, ttl - margin, again);
  }

  /** Logs in with a new token, which may have more rights. Callers at the same time share one request for it. */
  async function refresh(refused: boolean, failures = 0): Promise<boolean> {
    if (!options.token) return true;
    if (refused) await refreshing; // a request from before the refusal may lack the right
    if (!opened) return false;
    return refreshing ??= new Promise<boolean>(resolve => {
      const request = new AbortController();
      const done = awaitAnswer(++commands, () => {
        request.abort();
        resolve(false);
      });
      stale ||= refused;
      schedule(Timer.refresh, refreshMs * Math.min(4, 1 + failures), done);
      void login(request.signal).then(resolve).then(done);
    }).finally(() => { refreshing = undefined; });
  }

  /** Resolves with whether the connection has the token that the application has just given. */
  async function login(signal: AbortSignal): Promise<boolean> {
    const renews = !tooEarly;
    let answer: Frame;
    try {
      if (renews && !await renew(signal)) return false;
      if (renews && stale) return true; // unchanged
      answer = await ask({ type: "login", token });
      if (answer.code) lastToken = undefined; // the connection does not have it, even if it comes again
    } catch (error) {
      answer = { code: "token", message: `no new token: ${error}` };
    }
    if (signal.aborted) return false;
    tooEarly = early(answer.message);
    if (answer.code) {
      stale = true;
      reportError(answer);
      return false;
    }
    stop(Timer.token);
    renewIn(answer.ttl_ms);
    groups.recheck(answer);
    return renews;
  }

  /** Sends a command. Always resolves: with the node's answer, or with an error of the client. */
  function ask(command: object): Promise<Frame> {
    return new Promise(resolve => {
      if (!opened || !send) {
        resolve(unsent(opened ? "no_websocket" : "no_connection"));
        return;
      }
      const ref = ++commands;
      try {
        send({ ...command, ref });
        awaitAnswer(ref, resolve);
      } catch (error) {
        resolve({ code: "bad_json", message: String(error) });
      }
    });
  }

  /** Calls f with the answer to a command, or when the connection ends. Returns a function that ends the wait. */
  function awaitAnswer(ref: number, f: (answer: Frame) => void): () => void {
    const done = (answer: Frame = {}): void => {
      answers.delete(ref);
      f(answer);
    };
    answers.set(ref, done);
    return done;
  }

  /** The line has ended: comes back after a while, unless a back end has sent the user away. */
  function lost(code: number, reason: string, pause?: number): void {
    const good = steady();
    shut = opened || byRequest || code >= 4000 ? 0 : shut + 1;
    if (!opened) failed(code, reason);
    if (blocked && shut === 1 && code === 1006) pause ??= 0; // WebSockets are still blocked
    hangUp();
    if (good) {
      fresh = false;
      if (code === 1006 && reason !== "silence") pause ??= advice;
    } else if (detours[0] === at) {
      detours.shift();
    }
    if (code === 4001) {
      end({ code, reason });
      if (!options.onState) reportError({ code: "closed", message: reason });
      return;
    }
    const needsToken = code === 4201 || code === 4002 || code === 4000 && !early(reason); // 4002: it may be too large
    if (needsToken) options.onRefused?.();
    if (needsToken && token !== undefined) {
      token = undefined;
      stale = true;
      if (!fresh) {
        void attempt(); // with a new token
        return;
      }
    }
    if (code >= 4100 && code < 4200) tries = Math.max(tries, 3);
    const offline = page.navigator?.onLine === false && offlineMs;
    const retryMs = Math.round(pause ?? (offline || Math.random() * backoffMs(++tries)));
    schedule(Timer.attempt, retryMs, attempt);
    if (reached === "token" && code === 1006) reportError({ code: "token", message: reason });
    else if (code >= 4000 && code < 4100 || needsToken && !good || byProxy.test(reason)) reportError({ code: "refused", message: reason });
    if (state !== "closed") setState("waiting", { code, reason, retryMs }); // onError may have closed it
  }

  /** Reports an attempt that has failed, unless a node has refused it and so knows of it. */
  function failed(code: number, reason: string): void {
    if (code === 1001 || page.navigator?.onLine === false) down = 0; // the page is hidden, or the device is offline
    const waited = Date.now() - down, proxy = byProxy.test(reason);
    if (!down || waited < outageMs || !proxy && (code !== 1006 || /^[a-z_]+: /.test(reason))) return;
    const connects = reached === "connect";
    tell(reached, connects && forbidden ? "csp" : reason === "timed out" ? "timeout" : proxy ? "proxy" : connects ? "network" : "error", waited);
  }

  /** Ends it for good. What has arrived is still handled. */
  function end(why?: Why): void {
    hangUp();
    groups.close();
    life.abort();
    setState("closed", why);
  }
}
