/** An error with a code that programs can branch on. */
export const failure = (code: string, message: string): Error & { code: string } => Object.assign(new Error(message), { code });

/** Returns the error for a refusal by the node or the client. */
export function errorOf({ code, message, reason }: { code?: string | number; message?: string; reason?: string }): Error & { code: string } {
  return Object.assign(failure(String(code), String(message)), reason && { reason });
}

/** Throws an error of the application where it is reported as uncaught, without unwinding the client. */
export function rethrow(error: unknown): void {
  queueMicrotask(() => { throw error; });
}

/** The body of a request that a node has refused. */
export interface Refusal {
  code: string;
  error: string;
  /** When to connect again. */
  retry_ms?: number;
}

/** Returns the refusal in a response, or undefined if a proxy wrote the response. */
export async function refusal(response: Response): Promise<Refusal | undefined> {
  const body = await response.json().catch(() => undefined) as Partial<Record<keyof Refusal, unknown>> | null | undefined;
  return typeof body?.code === "string" && /^[a-z_]+$/.test(body.code) && typeof body.error === "string" ? body as Refusal : undefined;
}

/** Returns the text of an error with its cause. Node's `fetch` says only "fetch failed" without it. */
export function describe(error: unknown): string {
  const cause = (error as { cause?: Partial<Error> } | null | undefined)?.cause?.message;
  return cause ? `${String(error)}: ${cause}` : String(error);
}

/** The result of a wrapping handler whose subscription was closed before it could pass a frame on. */
export const unhandled = Symbol.for("pushfleet.unhandled");
