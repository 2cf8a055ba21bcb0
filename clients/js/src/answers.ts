// Joins the chunks of streamed answers.
import type { Answer } from "./api.js";
import type { Frame } from "./lines.js";

const most = 256; // answers that a connection remembers, open or ended

interface ChunkFrame extends Frame, Partial<Pick<Answer, "done" | "incomplete" | "deleted" | "event" | "from">> { chunk?: number; replaced?: boolean }

interface Progress {
  answer: Answer;
  /** The number of the last chunk in the text. */
  chunk: number;
  /** The text so far has been requested. */
  asked?: boolean;
}

/** The answers of all groups of a connection. */
export class Answers {
  readonly #all = new Map<string, Progress>(); // the one that has changed last is the last

  /**
   * @param changed gets each new state of an answer
   * @param request asks the node for the text so far of a group's answers
   */
  constructor(readonly changed: (answer: Answer) => void, readonly request: (group: string) => void) {}

  /** Returns the open answers of a group. */
  open(group: string): Answer[] {
    return [...this.#all.values()].filter(({ answer, chunk }) => chunk && answer.group === group && !answer.done).map(({ answer }) => answer);
  }

  /** Reports whether an open answer of a group lacks chunks. */
  lacksText(group: string): boolean {
    return [...this.#all.values()].some(({ answer, asked }) => asked && answer.group === group && !answer.done);
  }

  forget(group: string): void {
    for (const [key, { answer }] of this.#all) if (answer.group === group) this.#all.delete(key);
  }

  /** Takes a chunk or a message. */
  add(frame: ChunkFrame): void {
    const { id, group, data, chunk = 0, event, from, incomplete, deleted } = frame;
    if (!id || !group || typeof data !== "string") return;
    const key = JSON.stringify([group, id]), known = this.#all.get(key);
    if (known?.answer.done || !frame.type && !known) return;
    if (!frame.type && !frame.replaced && !data.startsWith(known?.answer.text ?? "")) return; // a late placeholder
    const progress = known ?? { answer: { id, group, text: "", done: false }, chunk: 0 };
    this.#all.delete(key);
    this.#all.set(key, progress);
    for (const oldest of this.#all.keys()) if (this.#all.size > most) this.#all.delete(oldest);

    const isWhole = !frame.type || !!deleted; // a stored message can overtake the last chunks
    if (!isWhole && chunk <= progress.chunk) return;
    if (!isWhole && frame.append && chunk > progress.chunk + 1) {
      if (!progress.asked && !frame.done) this.request(group);
      progress.asked = true;
      return;
    }
    const text = frame.append && !isWhole ? progress.answer.text + data : data;
    progress.answer = { ...progress.answer, text, done: isWhole || !!frame.done, ...event && { event }, ...from && { from }, ...incomplete && { incomplete }, ...deleted && { deleted } };
    progress.chunk = chunk;
    progress.asked = false;
    this.changed(progress.answer);
  }
}
