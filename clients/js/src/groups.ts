import { failure } from "./errors.js";
import type { Frame } from "./lines.js";

interface Bound {
  /** Calls of `bind` that wait for the node's answer. */
  waiting: ((error?: Error) => void)[];
  /** The node has confirmed the group on some connection. */
  joined: boolean;
}

/** The groups that the application wants to be in, whatever happens to the connection. */
export class Groups {
  readonly #bound = new Map<string, Bound>();
  #closed = false;

  /**
   * @param ask sends a command and resolves with its answer
   * @param refresh tries to give the connection a new token, and resolves with whether to ask again
   * @param gap reports that messages to groups are missing
   */
  constructor(
    readonly ask: (command: object) => Promise<Frame>,
    readonly refresh: () => Promise<boolean>,
    readonly gap: (reason: string, groups: string[]) => void,
  ) {}

  bind(group: string): Promise<void> {
    const bound = this.#bound.get(group) ?? { waiting: [], joined: false };
    if (bound.joined) return Promise.resolve();
    this.#bound.set(group, bound);
    const promise = new Promise<void>((resolve, reject) => bound.waiting.push(error => {
      // Only a refusal may count as an unhandled rejection: many callers do not wait for bind.
      if (error && this.#bound.has(group)) promise.catch(() => undefined);
      if (error) reject(error);
      else resolve();
    }));
    if (this.#closed) this.close();
    else if (bound.waiting.length === 1) void this.#join(group, bound);
    return promise;
  }

  unbind(group: string): void {
    const bound = this.#bound.get(group);
    if (!bound) return;
    settle(bound);
    this.#bound.delete(group);
    void this.ask({ type: "unbind", group });
  }

  /** Joins all groups on a new connection, and reports that their messages since the last one are missing. */
  async again(): Promise<void> {
    const all = [...this.#bound];
    const joined = all.filter(([, bound]) => bound.joined).map(([group]) => group);
    const codes = await Promise.all(all.map(([group, bound]) => this.#join(group, bound)));
    const missed = joined.filter(group => this.#bound.has(group));
    // After "no_connection" the next connection reports the gap.
    if (missed.length && !codes.includes("no_connection")) this.gap(codes.includes("no_websocket") ? "no_websocket" : "groups", missed);
  }

  /** Binds the groups again that a renewed token has made the connection leave, so that the refusal becomes a gap. */
  recheck({ left, more }: Frame): void {
    for (const [group, bound] of this.#bound) if (bound.joined && (more || left?.includes(group))) void this.#join(group, bound);
  }

  /** Rejects the calls of `bind` that wait, and all later ones. */
  close(): void {
    this.#closed = true;
    for (const [group, bound] of this.#bound) settle(bound, failure("closed", `${group}: the connection is closed`));
    this.#bound.clear();
  }

  /** Resolves with the code of the error, if there is one. */
  async #join(group: string, bound: Bound): Promise<Frame["code"]> {
    const wanted = (): boolean => this.#bound.get(group) === bound;
    let { code, message } = await this.ask({ type: "bind", group });
    if (code === "forbidden" && wanted() && await this.refresh() && wanted()) ({ code, message } = await this.ask({ type: "bind", group }));
    if (code === "no_connection" || !wanted()) return code;
    if (code && code !== "no_websocket") { // without a WebSocket, a later connection may still join it
      this.#bound.delete(group);
      if (bound.joined) this.gap(String(code), [group]);
    }
    bound.joined ||= !code;
    settle(bound, code ? failure(String(code), `${group}: ${message}`) : undefined);
    return code;
  }
}

function settle(bound: Bound, error?: Error): void {
  for (const done of bound.waiting.splice(0)) done(error);
}
