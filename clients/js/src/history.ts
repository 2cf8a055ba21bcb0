// Reads a page of a group's history without a WebSocket.
import { eachLine, type Frame } from "./lines.js";

const answerMs = 15_000; // a node gives up on its store after 10 s

/** The parameters of a connection's request that concern its positions and subscriptions. */
const positional = /^(resume|last|lastEventId|ack|poll|subscribe|subscription_token|members|last_value|body)=/;

/** A request of the connection, which supplies the address and the credentials. */
export interface Template { fetch: typeof fetch; url: string; init?: RequestInit }

export interface PageRequest { after?: number; before?: number; n?: number; resume?: boolean; changes?: boolean }

/** A limit on connections can last, so this error is permanent. Retries would hold up the room's live messages. */
const overLimit = (reason?: string): Frame => ({ code: "no_websocket", message: `the node refused a second connection for the history: ${reason}` });

/** Always resolves, like the `history` command. The request ends with the template's signal. */
export async function fetchPage({ fetch, url, init }: Template, group: string, token: string | null | undefined, { after, before, n, resume, changes }: PageRequest): Promise<Frame> {
  const start = url.indexOf("?") + 1;
  const query = url.slice(start).split("&").filter(parameter => !positional.test(parameter));
  query.push(`subscribe=${encodeURIComponent(group + "@")}`, `history=${after ?? ((before ?? n) === undefined ? 0 : "newest")}`);
  if (before !== undefined) query.push(`history_before=${before}`);
  if (n !== undefined) query.push(`history_n=${n}`);
  if (changes) query.push("history_changes=1");
  if (token) query.push(`subscription_token=${encodeURIComponent(`${group}@${token}`)}`);
  if (resume) query.push("history_resume=1");

  let answer: Frame = { code: "no_connection", message: "the request for the history has failed" };
  if (init?.signal?.aborted) return answer;
  const request = new AbortController(), abort = (): void => { request.abort(); };
  const timer = setTimeout(abort, answerMs);
  init?.signal?.addEventListener("abort", abort);
  try {
    const response = await fetch(url.slice(0, start) + query.join("&"), { ...init, method: "GET", body: undefined, signal: request.signal });
    if (response.status === 429) answer = overLimit("HTTP 429");
    if (response.status === 400) answer = { code: "bad_field", message: "the node refused the page: n must be 1 to 1000, and before and after must be the seq of a message" };
    await eachLine(response, line => {
      const frame = JSON.parse(line) as Frame;
      if (frame.ref) answer = frame;
      else if (frame.type === "close" && Number(frame.code) >= 4000 && Number(frame.code) < 4200 && !answer.ref) answer = overLimit(frame.reason);
    });
  } catch {
    abort(); // the answer has the error
  }
  clearTimeout(timer);
  init?.signal?.removeEventListener("abort", abort);
  return answer;
}
