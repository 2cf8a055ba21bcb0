// History and prompt acknowledgements against the built node.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { WebSocket } from "ws";
import { connect } from "../src/rooms.js";
import { needsNode, Pushd, until } from "./pushd.js";

test("stored messages", needsNode, async t => {
  const back = createServer((_, response) => response.end()), dir = mkdtempSync(join(tmpdir(), "events-"));
  await new Promise<void>(resolve => back.listen(0, "127.0.0.1", resolve));
  writeFileSync(join(dir, "secret"), "whsec_" + "A".repeat(32));
  const node = await Pushd.start(t, "--inbox", "1", "--knob", "groups.history=room:*", "--knob", "heartbeat.ws.timeout=1h", "--knob", "heartbeat.ws.interval=10m",
    "--events-url", `http://127.0.0.1:${(back.address() as AddressInfo).port}/`, "--events-secret-file", join(dir, "secret"));
  t.after(() => { back.close(); back.closeAllConnections(); rmSync(dir, { recursive: true }); });
  for (const data of [1, 2]) await node.api("POST", "send", { group: "room:7", class: "stored", data });
  const push = connect(`http://${node.clients}/connect?user=ann`, { WebSocket, onMessage: () => undefined });
  t.after(push.close);

  await t.test("a member fetches the messages from before the join", async () => {
    const room = push.subscribe("room:7", {}), { messages, more } = await room.history();
    assert.deepEqual([messages.map(m => m.data), more], [[1, 2], false]);
    assert.deepEqual((await room.history(messages[0]!.seq)).messages.map(m => m.data), [2]);
    await assert.rejects(push.subscribe("staff", {}).history(), { code: "forbidden" });
  });

  await t.test("a message with ack_timeout is acknowledged before the next heartbeat", async () => {
    assert.equal((await node.api("POST", "send", { user: "ann", class: "stored", ack_timeout: "1h", data: 3 }))["stored"], 1);
    await until("the acknowledgement", async () => (await node.api("GET", "users/ann/messages"))["count"] === 0);
  });
});
