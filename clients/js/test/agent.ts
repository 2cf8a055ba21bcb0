// Lets model.test.ts drive the JavaScript client. It reads commands and writes events, each as a line of JSON.
import { createInterface } from "node:readline";
import { WebSocket } from "ws";
import type * as Core from "../src/index.js";
import type * as Rooms from "../src/rooms.js";

interface Command { op: string; url: string; token: string; group: string; pos?: string; handler: boolean; concurrent: boolean; login: string; first?: string; history?: boolean }

const { connect } = await import(process.env["MODEL_JS"] ?? "../src/rooms.js") as typeof Rooms;
const views = new Map<string, Core.Subscription>(), planned = new Error("the handler failed");
let push: Rooms.RoomConnection, token = "", first: string | undefined, cookie = "", failing = false, hanging = false;
const transport = process.argv[2];

const emit = (event: object): void => { console.log(JSON.stringify(event)); };
const handler = (view?: string, once?: Set<unknown>) => (m: Core.Message): unknown => {
  if (m.group !== view && !m.group?.startsWith("feed:")) return;
  if (hanging) {
    hanging = false; // other subscriptions may pass this one
    return new Promise(() => undefined);
  }
  if (failing) {
    failing = false; // later messages succeed
    throw planned;
  }
  emit({ handled: m.id, user: m.user, repeated: once?.has(m.id) });
  once?.add(m.id);
  return undefined;
};

/** Returns a fetch on which each stream times out at once, so that the client changes to long polls. */
function withoutStreams(): typeof fetch {
  const start = setTimeout;
  let timeOut: () => void = () => undefined;
  globalThis.setTimeout = ((then: (...args: unknown[]) => void, ms: number, ...args: unknown[]) => {
    if (ms > 10_000) timeOut = then; // the last one before a request is the limit of its attempt
    return start(then, ms, ...args);
  }) as typeof setTimeout;
  return (url, init) => {
    if (!/poll=|history=/.test(url as string)) timeOut();
    return fetch(url, init);
  };
}

// Like a browser, the agent names its origin only in a WebSocket.
class PageSocket extends WebSocket {
  constructor(url: string, protocols: string[]) {
    super(url, protocols, { headers: cookie ? { origin: "https://shop.example", cookie: "push=" + cookie } : {} });
  }
}
const send = transport === "poll" ? withoutStreams() : fetch;
const pageFetch: typeof fetch = (url, init) => send(url, cookie ? { ...init, headers: { "sec-fetch-site": "same-origin", cookie: "push=" + cookie } } : init);
const network = { WebSocket: transport ? false as unknown as Core.SocketClass : PageSocket, fetch: pageFetch };

function nextToken(): string {
  const next = first ?? token;
  first = undefined;
  return next;
}

/** Returns the options for a way to log in. */
function logIn(login: string): Partial<Core.Options> {
  const refreshCookie = (): void => { cookie = nextToken(); };
  cookie = "";
  if (login === "token") return { token: nextToken };
  if (login === "refreshed cookie") return { refreshCookie };
  refreshCookie();
  return { onState: state => { if (state !== "connecting") refreshCookie(); } }; // the page renews its cookie by itself
}
Math.random = () => 0.02; // shortens the waits between attempts

async function execute(c: Command): Promise<string> {
  switch (c.op) {
    case "open":
      ({ token, first } = c);
      failing = hanging = false;
      push = connect(c.url, { ...network, ...logIn(c.login), pos: c.pos, concurrent: c.concurrent, onMessage: c.handler ? handler() : undefined });
      break;
    case "stop":
      push.close();
      return push.pos;
    case "subscribe":
      views.set(c.group, push.subscribe(c.group, {
        pos: c.pos,
        history: c.history,
        onMessage: handler(c.group, c.history ? new Set() : undefined),
        onGap: () => { emit({ gap: c.group }); },
      }));
      if (c.history) views.get(c.group)!.ready.catch(() => undefined); // it waits for the handler, which may hang
      else await views.get(c.group)!.ready.catch(() => undefined);
      break;
    case "close":
      views.get(c.group)!.close();
      return views.get(c.group)!.pos;
    case "position":
      return views.get(c.group)!.pos;
    case "token":
      token = c.token;
      break;
    case "hang":
      hanging = true;
      break;
    case "fail":
      failing = true;
  }
  return "";
}

process.on("uncaughtException", error => { if (error !== planned) throw error; });
for await (const line of createInterface({ input: process.stdin })) emit({ done: await execute(JSON.parse(line) as Command) });
process.exit();
