// Runs a client of docs/protocol/clients.md word for word. Arguments: how its block
// begins, the call that starts it, the address of a node, the first token and the
// one that newToken gives. Waits are told and not waited for.
import { readFileSync } from "node:fs";
import WS from "ws";

const [begin, start, node, first, fresh] = process.argv.slice(2);
const say = (event, more) => process.stdout.write(JSON.stringify({ client: "page", event, ...more }) + "\n");
const blocks = readFileSync("../../docs/protocol/clients.md", "utf8").matchAll(/```js\n([\s\S]*?)```/g);
const text = [...blocks].map(b => b[1]).find(b => b.startsWith(begin));
class WebSocket extends WS {
  constructor(...args) {
    super(...args);
    this.on("error", () => {}); // a browser does not end for it
  }
}
const world = {
  WebSocket, url: `ws://${node}/connect`,
  show: data => say("data", { frame: { data } }),
  refetch: () => say("gap"),
  newToken: async () => { say("token"); return fresh; },
  setTimeout: (f, ms) => { say("wait", { code: ms }); setImmediate(f); },
  Math: { min: Math.min, random: () => 1 },
};
new Function("token", ...Object.keys(world), `${text}\n${start}`)(first, ...Object.values(world));
process.stdin.on("end", () => process.exit(0)).resume();
