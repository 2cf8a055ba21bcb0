import assert from "node:assert/strict";
import { test } from "node:test";
import { inWorld, settle, type World } from "./world.js";

/** Answers all commands that were not answered yet. */
async function answer(w: World, ...refused: string[]): Promise<string[]> {
  const commands = w.socket.sent.splice(0);
  for (const { ref, group } of commands) {
    w.socket.say(refused.includes(group as string) ? { type: "error", ref, code: "forbidden", message: "no" } : { type: "ok", ref });
  }
  await settle();
  return commands.map(({ type, group }) => `${String(type)} ${String(group)}`);
}

test("groups are joined again, and what they were sent meanwhile is missing", inWorld(async w => {
  w.connect();
  const told: string[] = [];
  const bind = (group: string): void => { w.push.bind(group).then(() => told.push(group), (e: unknown) => told.push(String(e))); };
  bind("a");
  await w.clock.pass(0);
  w.socket.hello();
  bind("b");
  bind("b");
  bind("secret");
  assert.deepEqual(told, []);
  assert.deepEqual(await answer(w, "secret"), ["bind a", "bind b", "bind secret"]);
  assert.deepEqual(told, ["a", "b", "b", "Error: secret: no"]);

  bind("lost"); // its answer is
  w.socket.end();
  bind("c");
  await w.next();
  w.socket.hello();
  assert.deepEqual(w.seen, []);
  assert.deepEqual(await answer(w), ["bind a", "bind b", "bind lost", "bind c"]);
  assert.deepEqual(told.slice(4), ["lost", "c"]);
  assert.deepEqual(w.seen, ["groups"]);

  w.push.unbind("a");
  w.push.unbind("never");
  assert.deepEqual(await answer(w), ["unbind a"]);
  w.socket.end();
  await w.next();
  w.socket.hello();
  await answer(w, "b"); // the new token does not allow it
  assert.deepEqual(w.seen, ["groups", "forbidden", "groups"]);
}));

test("a removed subscription is not joined again, and continues only after a further gap", async () => {
  for (const removal of ["online", "offline"]) await inWorld(async w => {
    const seen: unknown[] = [];
    const reconnect = async (): Promise<void> => {
      w.socket.end();
      await w.next();
      w.socket.hello();
    };
    await w.connect().clock.pass(0);
    w.socket.hello();
    const room = w.push.subscribe("room", { onMessage: m => seen.push(m.data), onGap: gap => seen.push(gap.reason) });
    await answer(w);
    if (removal === "online") {
      w.socket.say({ type: "gap", reason: "removed", group: "room" });
    } else {
      await reconnect();
      w.socket.say({ type: "error", ref: w.socket.sent[0]?.["ref"], code: "group", reason: "removed" });
    }
    await reconnect();
    assert.deepEqual([w.socket.query.getAll("subscribe"), await answer(w)], [[], []]);
    w.socket.say({ group: "room", data: 1 }, { group: "room", gpos: "0000000000000002", data: 2 });
    await settle();
    assert.deepEqual([seen, room.pos], [["removed", "groups", 1, 2], "0000000000000002"], removal);
  })();
});

test("a subscription after a removal tries once more with a new token", inWorld(async w => {
  let tokens = 0;
  await w.connect({ token: () => `t${++tokens}` }).clock.pass(0);
  w.socket.hello();
  const room = w.push.subscribe("room", {});
  await settle();
  w.socket.say({ type: "error", ref: w.socket.sent.shift()?.["ref"], code: "group", reason: "removed" });
  await w.clock.pass(0);
  assert.deepEqual([await answer(w), await answer(w), tokens], [["login undefined"], ["bind room"], 2]);
  await room.ready;
}));

test("closing a replaced subscription does not end the one that has replaced it", inWorld(async w => {
  const seen: unknown[] = [], removed = { type: "gap", reason: "removed", group: "room" };
  await w.connect().clock.pass(0);
  w.socket.hello();
  const replaced = w.push.subscribe("room", {});
  await answer(w);
  w.socket.say(removed);
  w.push.subscribe("room", { onMessage: m => seen.push(m.data) });
  await answer(w);
  w.socket.say(removed);
  replaced.close();
  w.socket.say({ group: "room", data: 1 });
  await settle();
  assert.deepEqual(seen, [1]);
}));

test("closing a refused group unsubscribes from it", inWorld(async w => {
  await w.connect().clock.pass(0);
  w.socket.hello();
  const room = w.push.subscribe("staff", {}), refusals = Promise.allSettled([room.ready, w.push.bind("board")]);
  await answer(w, "staff", "board");
  await refusals;
  room.close();
  w.push.unbind("board");
  assert.deepEqual(await answer(w), ["unbind staff", "unbind board"]);
}));

test("broadcasts and the groups of the token are resumed, as long as the node keeps their positions", inWorld(async w => {
  const positionsAfter = async (...frames: object[]): Promise<string[]> => {
    for (const frame of frames) w.socket.say(frame);
    w.socket.end();
    await w.next();
    return new URL(w.socket.url).searchParams.getAll("gpos");
  };
  const hello = { type: "hello", all_gpos: true };
  await w.connect().clock.pass(0);
  assert.deepEqual(await positionsAfter(hello, { gpos: "1", data: 0 }, { type: "position", group: "a", gpos: "2" }, { group: "b", gpos: "3", data: 0 }), ["@1", "a@2", "b@3"]);
  assert.deepEqual(await positionsAfter(hello, { type: "position", group: "a", gpos: "" }, { type: "gap", group: "b", reason: "removed" }), ["@1"]);
  assert.deepEqual(await positionsAfter({ type: "hello" }), ["@"]);
}));
