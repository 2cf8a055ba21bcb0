const reuseMs = 10_000; // of a token; each long poll needs one
const validMs = 28_000; // a token lasts 30 s or more
const timeoutMs = 10_000; // of a request; doubles while requests time out
const timeoutMaxMs = 40_000;

/** What a node reads as a token. It would refuse the whole command for anything else. */
const wellFormed = /^[ -~]{1,8192}$/;

/** The application's function for a subscription token. */
export type GetToken = (signal: AbortSignal, refused: boolean) => string | null | undefined | Promise<string | null | undefined>;

/** The subscription token of one group. At most one request for it is pending. */
export class RoomToken {
  /** Null if the application has said no, and undefined before its first response. */
  text?: string | null;
  #at = -Infinity; // when the text came
  #refused = false;
  #timeoutMs = timeoutMs;
  #pending?: Promise<string | null>;
  #request?: AbortController;

  /** The text may be sent while a newer one is late. */
  get valid(): boolean {
    return this.#age < validMs;
  }

  get #age(): number {
    return Math.abs(Date.now() - this.#at);
  }

  /** Resolves with a recent token. Callers at the same time share a request. */
  async get(source: GetToken): Promise<string | null> {
    if (this.#age < reuseMs) return this.text ?? null;
    return this.#pending ??= this.#fetch(source).finally(() => { this.#pending = undefined; });
  }

  /** Makes the next `get` ask the application. */
  expire(): void {
    this.#at = -Infinity;
  }

  /** Like `expire`, and tells the application that the node has refused the token. */
  refuse(): void {
    this.#refused = !!this.text;
    this.expire();
  }

  /** Aborts the pending request. */
  close(): void {
    this.#request?.abort();
  }

  async #fetch(source: GetToken): Promise<string | null> {
    const request = this.#request = new AbortController(), limit = this.#timeoutMs;
    const aborted = new Promise<never>((_, reject) => {
      request.signal.addEventListener("abort", () => { reject(new Error(`no response within ${limit} ms`)); });
    });
    const timer = setTimeout(() => {
      this.#timeoutMs = Math.min(2 * limit, timeoutMaxMs);
      request.abort();
    }, limit);
    try {
      const given = await Promise.race([source(request.signal, this.#refused), aborted]);
      const text = given === null ? null : given?.trim() ?? "";
      if (text !== null && !wellFormed.test(text)) {
        this.#refused = true;
        throw new Error("the token function returned no token: expected null, or one line of at most 8 KiB");
      }
      this.#refused &&= text === this.text;
      this.#at = Date.now();
      return this.text = text;
    } finally {
      clearTimeout(timer);
      this.#request = undefined;
    }
  }
}
