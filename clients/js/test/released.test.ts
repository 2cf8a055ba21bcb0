// Runs the programs that were written for earlier releases with the current library. RELEASED_JS names a folder with
// another build of the library.
import { test } from "node:test";
import { WebSocket } from "ws";
import { needsNode, Pushd, secret, sign, until, Wire } from "./pushd.js";
import * as v2 from "./released/programs-0.2.0.js";
import * as v3 from "./released/programs-0.3.0.js";
import * as v4 from "./released/programs-0.4.0.js";

const load = async (name: string): Promise<never> => await import(`${process.env["RELEASED_JS"] ?? "../src"}/${name}.js`) as never;
const [index, publish, rooms, backend] = await Promise.all([load("index"), load("publish"), load("rooms"), load("backend")]);

const anyTransport = {
  "0.2.0": v2.programs(index, publish),
  "0.3.0": v3.programs(index, publish, rooms, backend),
  "0.4.0": v4.programs(index, publish, rooms, backend),
};
const transports = [
  { transport: "socket", Socket: WebSocket, releases: [...Object.entries(anyTransport), ["0.2.0", v2.socketPrograms(index, publish)] as const] },
  { transport: "stream", Socket: false, releases: Object.entries(anyTransport) },
];

// Each program has its own node, because a message to another program's group can cause a gap.
test("programs of earlier releases", { ...needsNode, concurrency: 4 }, async t => {
  const runs: Promise<void>[] = [];
  for (const { transport, Socket, releases } of transports) {
    for (const [release, programs] of releases) {
      for (const [name, program] of Object.entries(programs)) {
        const user = `user-${runs.length}`, group = `group-${runs.length}`;
        runs.push(t.test(`${release}, ${transport}: ${name}`, async t => {
          const node = await Pushd.start(t, "--inbox", "1", "--auth", "jwt", "--auth-jwt-hs256-secret-file", "SECRET", "--presence-groups", "room:*", "--knob", "groups.history=room:*");
          await node.api("POST", "send", { user: "nobody", class: "stored", data: 0 }); // the store is open
          const wire = await Wire.start(t, node.clients);
          await program({
            url: `http://${wire.address}/connect`, api: `http://${node.private}`, secret, user, group, until,
            options: { WebSocket: Socket as never, token: () => sign(user, 600) },
            cut: () => { wire.cut(); },
            own(connection) {
              t.after(() => { connection.close(); });
              return connection;
            },
          });
        }));
      }
    }
  }
  await Promise.all(runs);
});
