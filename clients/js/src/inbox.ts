import { rethrow } from "./errors.js";
import type { Frame } from "./lines.js";

const most = 1000; // that wait for a handler

/** Hands frames out in order, one at a time: a promise holds up the next. */
export class Inbox {
  #waiting: Frame[] = [];
  #busy = false;
  #failed = false; // a handler has failed, and pos stays before its frame
  #newest: string; // position of what was added

  /** @param pos behind the last frame that was handled */
  constructor(readonly handle: (frame: Frame) => unknown, public pos: string) {
    this.#newest = pos;
  }

  add(frame: Frame): void {
    this.#newest = frame.pos ?? this.#newest;
    if (this.#waiting.length < most) this.#waiting.push(frame);
    else this.#waiting = [{ type: "gap", reason: "overflow", pos: this.#newest }];
    if (!this.#busy) void this.#work();
  }

  /** Forgets what waits. */
  clear(): void {
    this.#waiting = [];
  }

  async #work(): Promise<void> {
    this.#busy = true;
    for (let frame; (frame = this.#waiting.shift());) {
      try {
        const result = this.handle(frame) as Promise<unknown> | undefined;
        if (result?.then) await result; // what comes at once is handled at once
      } catch (error) {
        this.#failed ||= !!frame.pos;
        rethrow(error);
      }
      if (!this.#failed) this.pos = frame.pos ?? this.pos;
    }
    this.#busy = false;
  }
}
