import { backoffMs } from "./backoff.js";
import { claimsOf } from "./claims.js";
import { errorOf, rethrow } from "./errors.js";
import { Groups } from "./groups.js";
import { newInbox, type Inbox } from "./inbox.js";
import type { Connection, Options, State, Subscription, SubscriptionOptions, Why } from "./api.js";
import { openSocket, request, targetOf, type Ask, type Events, type Extension, type Frame, type Tell } from "./lines.js";
import { coversStore } from "./position.js";

const steadyMs = 5000; // open for so long, a connection counts as good
const answerMs = 5000; // for a line to show that it is alive
const refreshMs = 10_000; // for a new token that a refused bind waits for
const requestMs = 10_000; // for a request in place of a command
const offlineMs = 60_000; // between attempts of a machine that says it is offline: it errs
const drainMs = 900_000; // for which the addresses of a drain are good
const ackMs = 1000; // for further messages to share an acknowledgement
const outageMs = 5000; // without a connection, before a failure is reported
const reportMs = 15_000; // between two reports of one stage, and more during a long outage
const reportMaxMs = 90_000;
const foreverMs = 2e9; // nearly the longest timer

/** A token whose `nbf` is still ahead will work later, while a new token would be just as early. */
const early = (reason = ""): boolean => /\bnbf\b/.test(reason);

/** The answer to a command that could not be sent, or whose connection ended first. */
const unsent = (code: string): Frame => ({ code, message: code.replace("_", " ") });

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

const enum Timer { attempt, silence, answer, token, refresh, ack }

export class Client implements Connection {
  state: State = "connecting";
  readonly #home: string; // the URL without its query, with the scheme http or https
  readonly #query: string[]; // the application's parameters
  readonly #options: Partial<Options> & Extension;
  readonly #socket: Options["WebSocket"];
  readonly #inbox: Inbox;
  readonly #groups: Groups;
  readonly #timers = new Map<Timer, ReturnType<typeof setTimeout>>();
  readonly #life = new AbortController(); // until closed

  #line = new AbortController(); // the present attempt, and what comes of it
  #send?: (command: object) => void; // on an open WebSocket
  #answers = new Map<number, (answer: Frame) => void>(); // of its commands
  #commands = 0;
  #opened = 0; // when, 0: not yet
  #quiet = false; // nothing heard since the timer of silence was set
  #pingMs = 0;
  #said = ""; // by the node, of why it will close

  #urls: string[] = []; // to try before its own address, the present one first
  #at = ""; // where the present attempt goes
  #until = 0; // when they are too old
  #advice?: number; // how long to wait if this line breaks, or the node refuses it

  #pos: string; // of the newest frame
  #acked: string; // position up to which the node knows that messages were handled
  #token?: string; // empty if it is in a cookie that refreshCookie has set
  #last?: string; // the newest token, even after its refusal
  #refused = false; // the next call of token() must not return it again
  #subject: unknown; // of the first token
  #recipient?: string; // the user of the messages so far
  #fresh = false; // the token has not served yet
  #early = false; // a login with the token was refused as too early
  #refreshing?: Promise<unknown>;
  #tries = 0; // since a connection was good

  readonly #id = String(Math.random()); // tells clients apart in reports without a user
  readonly #nextReport: Record<string, number> = {}; // by stage
  #stage = ""; // that the present attempt has reached
  #down = 0; // when the first attempt of this outage began, or 0
  #forbidden = false; // by the page's Content-Security-Policy

  // WebSocket is for those whom it reaches. If it fails where a request gets through, requests do.
  #byRequest = false; // the present attempt
  #shut = 0; // the last attempts were so many WebSockets that did not reach a node
  #blocked = false; // a request got through since one did
  #socketMs = 10_000; // until a WebSocket is tried in place of a working request; doubles with each try
  #buffered = false; // streams do not arrive before their end
  #polled = false; // the last open connection used polls

  constructor(url: string, options: Partial<Options> & Extension) {
    // Only a relative URL needs the URL class, which is incomplete in React Native.
    const absolute = /^(http|ws)s?:\/\//.test(url) ? url : new URL(url, page.location?.href).href;
    const [, home = "", query = ""] = /^([^?#]*)\??([^#]*)/.exec(absolute) ?? [];
    this.#home = home.replace(/^ws/, "http");
    this.#query = query.split("&").filter(parameter => parameter && !parameter.startsWith("subscribe="));
    this.#options = options;
    this.#socket = options.WebSocket ?? page.WebSocket;
    this.#acked = this.#pos = options.pos ?? "";
    this.#inbox = newInbox(this.#pos, options.concurrent, this.#ackSoon, this.#tell);
    this.#groups = new Groups(this.#inbox, options, {
      ask: options.extend?.(this.#ask, this.#reconnect, this.#tell) ?? this.#ask,
      refresh: this.#refresh,
      reconnect: this.#reconnect,
      hasMissed: this.#hasMissed,
      report: this.#report,
    });
    for (const sign of signs) page.addEventListener?.(sign, this.#sign, { signal: this.#life.signal });
    page.addEventListener?.("securitypolicyviolation", event => {
      const { blockedURI, disposition } = event as Event & { blockedURI: string; disposition: string };
      this.#forbidden ||= disposition === "enforce" && this.#at.startsWith(blockedURI.replace(/^ws/, "http").replace(/\?.*/, ""));
    }, { signal: this.#life.signal });
    this.#after(Timer.attempt, 0, this.#attempt); // the caller has no connection yet
  }

  // A reactive proxy, as in Vue, calls a getter with itself as `this`, and has no private fields. An arrow function keeps its own.
  readonly passed = (): string => this.#inbox.pos;
  get pos(): string {
    return this.passed();
  }

  readonly bind = (group: string): Promise<void> => this.#groups.bind(group);
  readonly unbind = (group: string): void => { this.#groups.unbind(group); };
  readonly subscribe = (group: string, options: SubscriptionOptions): Subscription => this.#groups.subscribe(group, options);

  readonly up = async (data: unknown): Promise<void> => {
    const answer = await this.#ask({ type: "up", data });
    if (answer.code) throw errorOf(answer);
  };

  readonly check = (): void => {
    if (this.state === "waiting") void this.#attempt();
    if (this.state === "open") this.#probe();
  };

  readonly close = (): void => {
    this.#ack();
    this.state = "closed";
    this.#end();
    this.#inbox.clear();
  };

  readonly #fetch: typeof fetch = (url, init) => {
    const { credentials } = this.#options;
    return (this.#options.fetch ?? fetch)(url, { ...init, ...credentials && { credentials } });
  };

  // A page was woken, or its network has changed.
  readonly #sign = ({ type }: Event): void => {
    if (type === "pagehide") { // with an open line the browser could not keep it to go back to
      this.#ack();
      this.#lost(1001, type, foreverMs);
    } else if (type === "visibilitychange" && page.document?.hidden) {
      return;
    } else if (this.state === "open") {
      this.#probe();
    } else if (type === "online" || this.state === "waiting" && type !== "offline") {
      this.#after(Timer.attempt, Math.random() * 1000, this.#attempt); // others are woken too
    }
  };

  #set(state: State, why?: Why): void {
    if (this.state === state && state !== "waiting") return;
    this.state = state;
    try {
      this.#options.onState?.(state, why);
    } catch (error) {
      rethrow(error);
    }
  }

  readonly #report = (refusal: Frame): void => {
    try {
      (this.#options.onError ?? console.error)(errorOf(refusal));
    } catch (thrown) {
      rethrow(thrown);
    }
  };

  /** Tells the nodes that the user is not served. A report has nothing of the application's data. */
  readonly #tell: Tell = (stage, reason, waited = 0) => {
    const now = Date.now(), { reportUrl } = this.#options;
    if (now < (this.#nextReport[stage] ?? 0) || page.navigator?.onLine === false) return;
    this.#nextReport[stage] = now + Math.min(reportMaxMs, reportMs + (this.#opened ? 0 : waited));
    const client = ["client=", "version="].flatMap(name => this.#query.find(parameter => parameter.startsWith(name))?.slice(name.length) ?? []).join("/");
    const report = { type: "report", stage, reason, waited_ms: waited, client: (client || page.navigator?.userAgent)?.slice(0, 200), id: this.#id };
    if (this.#opened && this.#send) void this.#ask(report);
    else void this.#post(stage, reportUrl ?? this.#home + "?report=1", { ...report, ...!reportUrl && { token: this.#token } });
  };

  /** A body of plain text needs no preflight, so a report also leaves a page whose origin the node does not list. */
  async #post(stage: string, url: string, report: object): Promise<void> {
    try {
      const { ok } = await this.#fetch(url, { method: "POST", body: JSON.stringify(report), keepalive: true });
      if (!ok) this.#nextReport[stage] = Date.now() + reportMaxMs;
    } catch { /* the next report follows by itself */ }
  }

  #after(timer: Timer, ms: number, then: () => unknown): void {
    this.#stop(timer);
    this.#timers.set(timer, setTimeout(then, Math.min(ms, foreverMs)));
  }

  #stop(timer: Timer): void {
    clearTimeout(this.#timers.get(timer));
    this.#timers.delete(timer);
  }

  #hangUp(): void {
    this.#line.abort("closed"); // an exception would cost a stack trace
    for (const [timer] of this.#timers) this.#stop(timer);
    this.#send = undefined;
    for (const answer of this.#answers.values()) answer(unsent("no_connection"));
    this.#early = false;
    if (this.#steady()) this.#tries = 0;
    this.#opened = 0;
  }

  #steady(): boolean {
    return !!this.#opened && Date.now() - this.#opened > steadyMs;
  }

  /** Replaces the request, because its groups have changed. Calls in the same turn share the new request. */
  readonly #reconnect = (newToken?: boolean, refused = false): void => {
    if (this.state !== "open" && this.state !== "connecting") return;
    if (newToken) this.#token = undefined;
    this.#refused ||= refused;
    this.#hangUp();
    this.#after(Timer.attempt, 0, this.#attempt);
    this.#set("connecting");
  };

  readonly #attempt = async (): Promise<void> => {
    this.#hangUp();
    const { signal } = this.#line = new AbortController();
    this.#set("connecting");
    if (this.state === "closed") return; // by the handler
    // The longer it has failed, the more others wait for the same node.
    this.#after(Timer.attempt, 10_000 + backoffMs(this.#tries), this.#timedOut);
    try {
      this.#byRequest = false; // a slow token says nothing about streams
      this.#fresh = false;
      this.#down ||= Date.now();
      this.#stage = "token";
      const renews = this.#token === undefined && (this.#options.token ?? this.#options.refreshCookie);
      if (!renews || await this.#renew(signal)) await this.#open(signal);
    } catch (error) {
      if (signal.aborted) return;
      this.#token = undefined; // it may be what no line takes
      this.#lost(1006, String(error));
    }
  };

  /** A proxy may be buffering a stream that times out, so a poll follows at once. */
  readonly #timedOut = (): void => {
    const stream = this.#byRequest && !this.#buffered, shut = this.#shut;
    if (this.#byRequest) this.#buffered = stream || this.#polled;
    this.#lost(1006, "timed out", stream ? 0 : undefined);
    if (stream) this.#shut = shut;
  };

  /** Gets a new token or cookie; false if there is none or it comes too late. */
  async #renew(signal: AbortSignal): Promise<boolean> {
    const token = (await this.#options.token?.(signal, this.#refused))?.trim() ?? ""; // a newline is not allowed in a WebSocket's subprotocol
    const loggedIn = this.#options.token ? token : await this.#options.refreshCookie?.(signal) !== false;
    if (signal.aborted) return false;
    if (!loggedIn) {
      this.#end({ reason: this.#options.token ? "no token" : "no cookie" });
      return false;
    }
    if (token.startsWith("<")) throw new Error("the token function returned HTML");
    const subject = claimsOf(token).sub;
    this.#subject ??= subject;
    if (subject && subject !== this.#subject) {
      this.#end({ reason: "user changed" });
      return false;
    }
    this.#refused = token === this.#last; // it comes from a cache
    this.#token = this.#last = token;
    return this.#fresh = true;
  }

  async #open(signal: AbortSignal): Promise<void> {
    const on: Events = {
      frame: frame => { if (!signal.aborted) this.#frame(frame); },
      end: (code, reason, pause) => { if (!signal.aborted) this.#lost(code, this.#said || reason, this.#said ? this.#advice : pause); },
    };
    this.#said = "";
    this.#stage = "connect";
    this.#byRequest = !this.#socket || this.#shut > (this.#blocked ? 0 : 1);
    if (Date.now() > this.#until) this.#urls = [];
    this.#at = this.#urls[0] ?? this.#home;
    if (!this.#urls.length && this.#home.endsWith("/v1/dispatch")) {
      await request(this.#fetch, [this.#address()], this.#token, signal, { ...on, frame: answer => { this.#steer(answer); } });
      if (!this.#urls.length) on.end(1006, "no address");
      if (!signal.aborted) await this.#open(signal);
      return;
    }
    let poll = this.#byRequest && this.#buffered ? 1 : 0; // seconds; the first one shows whether it gets through
    do {
      await this.#options.prepare?.(this.#byRequest, poll);
      if (signal.aborted) return;
      const target = targetOf(this.#address(poll), this.#groups.parameters(this.#byRequest));
      if (this.#socket && !this.#byRequest) {
        this.#send = openSocket(this.#socket, target, this.#token, signal, on);
        return;
      }
      await request(this.#fetch, target, this.#token, signal, on);
      poll &&= Math.ceil(this.#pingMs / 1000);
    } while (poll && this.#opened && signal === this.#line.signal);
    on.end(1006, "the response ended");
  }

  /** Notes where to go next. A token that went by TLS goes nowhere without. */
  #steer({ urls = [], ttl_ms = drainMs }: Frame): void {
    this.#urls = urls.filter(url => url.startsWith("https:") || !this.#home.startsWith("https:"));
    this.#until = Date.now() + ttl_ms;
  }

  #address(poll?: number): string {
    return this.#url({
      resume: 1,
      reports: 1,
      ping: "text",
      // A network asks for adaptive heartbeats, but Chrome stops an extension's worker after 30 s without a message.
      ...!page.chrome?.runtime?.id && { network: page.navigator?.connection?.type ?? "other" },
      last: this.#pos,
      ...this.pos !== this.#pos && { ack: 0 }, // a position acknowledges the messages before it, but handlers have not finished them
      ...poll && { poll },
      ...!this.#options.onMessage && { tries: 0 }, // messages that reach no handler must not be parked
    });
  }

  #url(own: Record<string, string | number>): string {
    return `${this.#at}?${[
      ...this.#query.filter(parameter => !(parameter.replace(/=.*/, "") in own)),
      ...Object.entries(own).map(([name, value]) => `${name}=${encodeURIComponent(value)}`),
    ].join("&")}`;
  }

  #frame(frame: Frame): void {
    if (!this.#opened && !frame.type) { // a node starts with a hello or an error
      this.#lost(1006, "the response is not from a node");
      return;
    }
    if (frame.user && (frame.type === "hello" || !frame.type && frame.pos)) { // a cookie does not show its user
      this.#recipient ??= frame.user;
      if (frame.user !== this.#recipient) {
        this.#end({ reason: "user changed" });
        return;
      }
    }
    if (frame.store_seq) frame.storeSeq = frame.store_seq;
    this.#options.onFrame?.(frame);
    this.#quiet = false;
    this.#stop(Timer.answer);
    this.#pos = frame.pos ?? this.#pos;
    this.#pingMs = frame.ping_ms ?? this.#pingMs;
    if (!this.#opened) this.#advice = frame.retry_ms; // of a hello or a refusal
    if (frame.ref) this.#answers.get(frame.ref)?.(frame);
    else if (frame.type === "drain") this.#steer(frame);
    else if (frame.type === "close") this.#lost(Number(frame.code), String(frame.reason));
    else if (frame.type === "error" && !this.#opened) this.#said = `${frame.code}: ${frame.message}`;
    else if (frame.type === "error") this.#report(frame);
    else this.#groups.receive(frame);
    if (frame.type === "hello") this.#hello(frame);
    else if (frame.ping_ms) this.#listen();
  }

  #hello({ ping_ms, ttl_ms, pos, subscribed, refused }: Frame): void {
    if (this.#byRequest && this.#socket && !this.#blocked) {
      this.#trySocket();
      return;
    }
    this.#pingMs = ping_ms ?? 25_000;
    if (!this.#opened && this.pos === pos) this.#acked = pos; // the node knows its own position
    if (this.#opened) { // the next poll
      this.#groups.connected(subscribed, refused, true);
      return;
    }
    this.#opened = Date.now();
    this.#down = 0;
    this.#forbidden = false;
    this.#blocked &&= this.#byRequest;
    // An overloaded node fails WebSockets just as a firewall does, so the fallback is not for good.
    if (this.#blocked) this.#after(Timer.attempt, this.#socketMs * (1 + Math.random()), this.#trySocket);
    else this.#stop(Timer.attempt);
    this.#polled = this.#byRequest && this.#buffered;
    this.#listen();
    this.#renewIn(ttl_ms);
    this.#groups.connected(subscribed, refused);
    if (this.#opened) this.#set("open"); // unless a handler has ended the connection
  }

  /** Replaces a request that got through with a WebSocket. If that fails, a request follows at once. */
  readonly #trySocket = (): void => {
    this.#socketMs *= 2;
    this.#blocked = true; // unless the WebSocket opens
    this.#shut = 0;
    this.#tries = 0; // the node is reachable, so the failures were those of other transports
    void this.#attempt();
  };

  /** Sees to it that something is heard; a timer that is late has slept. */
  #listen(): void {
    const due = Date.now() + this.#pingMs;
    this.#after(Timer.silence, this.#pingMs, () => {
      if (this.#quiet || Date.now() > due + answerMs) this.#probe();
      this.#quiet = true;
      this.#ack();
      this.#listen();
    });
  }

  /** Tells what was handled, so that stored messages do not come again to a page without a position. */
  #ack(): void {
    if (!this.#opened || this.pos === this.#acked) return;
    this.#acked = this.pos;
    if (!this.#token && this.#query.includes("guest=1")) return; // the node keeps nothing for a guest
    if (this.#send) {
      this.#send({ type: "ack", pos: this.pos });
    } else if (coversStore(this.pos)) {
      void this.#askByRequest({ last: this.pos, ack: "only" }).then(({ code }) => {
        if (code) this.#acked = ""; // the next heartbeat tries again
      });
    }
  }

  readonly #ackSoon = (urgent: boolean): void => {
    if (urgent && this.#send) this.#ack();
    if (!this.#opened || this.pos === this.#acked || !coversStore(this.pos) || this.#timers.has(Timer.ack)) return;
    this.#after(Timer.ack, ackMs, () => {
      this.#stop(Timer.ack);
      this.#ack();
    });
  };

  /** Makes a request in place of a command, and resolves like `#ask`. The request outlives the page. */
  async #askByRequest(parameters: Record<string, string | number>): Promise<Frame> {
    let answer: Frame = {};
    const limit = (AbortSignal as Partial<typeof AbortSignal>).timeout?.(requestMs); // React Native may lack it
    await request((address, init) => this.#fetch(address, { ...init, keepalive: true }), [this.#url({ ...parameters, tries: 0 })], this.#token, limit, {
      frame: frame => { if (frame.ref) answer = frame; },
      end: code => { answer = { code }; },
    });
    return answer;
  }

  readonly #hasMissed = async (group: string, after: number): Promise<boolean> => {
    const { messages, missed } = await (this.#send
      ? this.#ask({ type: "history", group, after, resume: true })
      : this.#askByRequest({ subscribe: group + "@", history: after, history_resume: 1 }));
    return messages?.length !== 0 || !!missed;
  };

  /** Ends the connection unless the node answers a ping. */
  #probe(again = true): void {
    if (this.#timers.has(Timer.answer)) return;
    this.#send?.({ type: "ping" });
    const due = Date.now() + answerMs;
    this.#after(Timer.answer, answerMs, () => {
      this.#stop(Timer.answer);
      // After a sleep the answer may be unread. In a throttled tab every timer is late, so ask only once more.
      if (again && Date.now() > due + 1000) this.#probe(false);
      else this.#lost(1006, "silence");
    });
  }

  /** Logs in with a new token before the present one expires. Only a new request can show a new cookie or certificate. */
  #renewIn(ttl?: number): void {
    if (!ttl || !this.#send || !this.#options.token) return;
    const margin = Math.min(ttl / 2, 30_000 * (1 + Math.random()));
    const attempt = (): void => {
      this.#after(Timer.token, 5000, attempt); // unless this login succeeds
      void this.#refresh(false);
    };
    this.#after(Timer.token, ttl - margin, attempt);
  }

  /** Logs in with a new token, which may have more rights. Callers at the same time share one request for it. */
  readonly #refresh = async (refused: boolean): Promise<boolean> => {
    if (!this.#options.token) return false;
    await (this.#refreshing ??= new Promise<void>(resolve => {
      const request = new AbortController();
      const done = this.#await(++this.#commands, () => {
        request.abort();
        resolve();
      });
      this.#refused ||= refused;
      this.#after(Timer.refresh, refreshMs, done);
      void this.#login(request.signal).then(done);
    }).then(() => { this.#refreshing = undefined; }));
    return true;
  };

  async #login(signal: AbortSignal): Promise<void> {
    let answer: Frame;
    try {
      if (!this.#early && (!await this.#renew(signal) || this.#refused)) return;
      answer = await this.#ask({ type: "login", token: this.#token });
    } catch (error) {
      answer = { code: "token", message: `no new token: ${error}` };
    }
    if (signal.aborted) return;
    this.#early = early(answer.message);
    if (answer.code) {
      this.#refused = true;
      this.#report(answer);
      return;
    }
    this.#stop(Timer.token);
    this.#renewIn(answer.ttl_ms);
    this.#groups.recheck(answer);
  }

  /** Sends a command. Always resolves: with the node's answer, or with an error of the client. */
  readonly #ask: Ask = command => {
    return new Promise(resolve => {
      if (!this.#opened || !this.#send) {
        resolve(unsent(this.#opened ? "no_websocket" : "no_connection"));
        return;
      }
      const ref = ++this.#commands;
      try {
        this.#send({ ...command, ref });
        this.#await(ref, resolve);
      } catch (error) {
        resolve({ code: "bad_json", message: String(error) });
      }
    });
  };

  /** Calls f with the answer to a command, or when the connection ends. Returns a function that ends the wait. */
  #await(ref: number, f: (answer: Frame) => void): () => void {
    const done = (answer: Frame = {}): void => {
      this.#answers.delete(ref);
      f(answer);
    };
    this.#answers.set(ref, done);
    return done;
  }

  /** The line has ended: comes back after a while, unless a back end has sent the user away. */
  #lost(code: number, reason: string, pause?: number): void {
    const good = this.#steady();
    this.#shut = this.#opened || this.#byRequest || code >= 4000 ? 0 : this.#shut + 1;
    if (!this.#opened) this.#failed(code, reason);
    if (this.#blocked && this.#shut === 1 && code === 1006) pause ??= 0; // WebSockets are still blocked
    this.#hangUp();
    if (good) {
      this.#fresh = false;
      if (code === 1006 && reason !== "silence") pause ??= this.#advice;
    } else if (this.#urls[0] === this.#at) {
      this.#urls.shift();
    }
    if (code === 4001) {
      this.#end({ code, reason });
      if (!this.#options.onState) this.#report({ code: "closed", message: reason });
      return;
    }
    const needsToken = code === 4201 || code === 4000 && !early(reason);
    if (needsToken) this.#options.onRefused?.();
    if (needsToken && this.#token !== undefined) {
      this.#token = undefined;
      this.#refused = true;
      if (!this.#fresh) {
        void this.#attempt(); // with a new token
        return;
      }
    }
    if (code >= 4100 && code < 4200) this.#tries = Math.max(this.#tries, 3);
    const offline = page.navigator?.onLine === false && offlineMs;
    const retryMs = Math.round(pause ?? (offline || Math.random() * backoffMs(++this.#tries)));
    this.#after(Timer.attempt, retryMs, this.#attempt);
    if (code >= 4000 && code < 4100 || needsToken && !good) this.#report({ code: "refused", message: reason });
    if (this.state !== "closed") this.#set("waiting", { code, reason, retryMs }); // onError may have closed it
  }

  /** Reports an attempt that has failed, unless a node has refused it and so knows of it. */
  #failed(code: number, reason: string): void {
    if (code === 1001 || page.navigator?.onLine === false) this.#down = 0; // the page is hidden, or the device is offline
    const waited = Date.now() - this.#down, proxy = /from a (proxy|node)$/.test(reason);
    if (!this.#down || waited < outageMs || !proxy && (code !== 1006 || /^[a-z_]+: /.test(reason))) return;
    const connects = this.#stage === "connect";
    this.#tell(this.#stage, connects && this.#forbidden ? "csp" : reason === "timed out" ? "timeout" : proxy ? "proxy" : connects ? "network" : "error", waited);
  }

  /** Ends it for good. What has arrived is still handled. */
  #end(why?: Why): void {
    this.#hangUp();
    this.#groups.close();
    this.#life.abort();
    this.#set("closed", why);
  }
}
