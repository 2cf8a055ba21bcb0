// For back ends: numbers the chunks of a streamed answer, so that a retry appends nothing twice.
import type { Message, Result } from "./publish.js";

/** What the chunks of an answer share with the message that it becomes. By default, it has an `id` of its own. */
export type AnswerOptions = Pick<Message, "id" | "class" | "ttl" | "event" | "from"> & { group: string };

export interface AnswerWriter {
  readonly id: string;
  /** Queues the next chunk. Throws the error of an earlier chunk, after which you should stop and call `done`. */
  readonly append: (text: string) => void;
  /**
   * Waits for the chunks, and ends the answer, which becomes one message. If a chunk has failed, the answer ends as
   * incomplete, and the promise rejects with that chunk's error.
   */
  readonly done: () => Promise<Result>;
  /** Like `done`, but marks the answer as incomplete. */
  readonly cancel: () => Promise<Result>;
}

/** The fields that make a message part of an answer. */
export interface Chunk { chunk?: number; append?: boolean; done?: boolean; incomplete?: boolean }

export function writeAnswer(send: (message: Message & Chunk) => Promise<Result>, options: AnswerOptions & { id: string }): AnswerWriter {
  let sent = 0, confirmed = 0, failure: Error | undefined;
  let settled: Promise<unknown> = Promise.resolve();
  const end = async (cancelled: boolean): Promise<Result> => {
    await settled;
    if (failure && !confirmed) throw failure;
    const ended = send({ ...options, data: "", chunk: confirmed + 1, done: true, incomplete: cancelled || !!failure });
    if (!failure) return ended;
    await ended.catch(() => undefined); // the first error names the cause
    throw failure;
  };
  return {
    id: options.id,
    append(text) {
      if (failure) throw failure;
      if (!text) return;
      const chunk = ++sent;
      settled = Promise.all([settled, send({ ...options, data: text, chunk, append: true }).then(
        () => { confirmed = Math.max(confirmed, chunk); },
        (error: unknown) => { failure ??= error as Error; },
      )]).then(() => undefined);
    },
    done: () => end(false),
    cancel: () => end(true),
  };
}
