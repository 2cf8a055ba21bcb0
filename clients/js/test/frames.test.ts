// The frames that the server's encoders produce. The readers in Go are tested with the same file.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type { Frame } from "../src/lines.js";
import { inWorld, settle } from "./world.js";

const file = new URL("../../../../internal/testsupport/testframes/frames.txt", import.meta.url);

/** The calls of the handlers that a frame must cause. */
function expected(frame: Frame): unknown[] {
  if (!frame.type) return [["message", frame.store_seq ? { ...frame, storeSeq: frame.store_seq } : frame]];
  if (frame.type === "deleted") return [["delete", frame.store_seq ? { ...frame, storeSeq: frame.store_seq } : frame]];
  if (frame.type === "join" || frame.type === "leave") return [["presence", frame]];
  if (frame.type !== "gap") return [];
  if (!frame.group) return [["gap", frame]];
  return frame.reason === "replay" ? [["gap", { ...frame, groups: [frame.group] }]] : [];
}

for (const line of readFileSync(file, "utf8").trimEnd().split("\n")) {
  const space = line.indexOf(" ");
  const data = line.slice(space + 1);
  const frame = JSON.parse(data) as Frame;
  test(`the server's frame ${line.slice(0, space)}`, inWorld(async w => {
    const note = (handler: string) => (value: unknown): void => { w.seen.push([handler, value]); };
    await w.connect({ onMessage: note("message"), onGap: note("gap"), onPresence: note("presence"), onDelete: note("delete"), onError: () => undefined }).clock.pass(0);
    if (frame.type !== "hello") w.socket.hello();
    w.socket.onmessage?.({ data });
    await settle();
    assert.deepEqual(w.seen, expected(frame));
    assert.equal(w.push.pos, frame.pos ?? "");
    assert.deepEqual(w.states.at(-1), frame.type === "close" ? ["waiting", frame.code] : ["open"]);
  }));
}
