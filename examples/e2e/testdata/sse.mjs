// Runs examples/phone/sse.mjs with the npm package eventsource, and prints the same lines as Demo.java.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { listen } from "../../phone/sse.mjs";

const require = createRequire(new URL("../../../pushd/e2e/package.json", import.meta.url));
globalThis.EventSource = require("eventsource").EventSource;

const [url, tokenFile] = process.argv.slice(2);
const reason = await listen(url, {
  position: "",
  token: async () => readFileSync(tokenFile, "utf8").trim(),
  handleMessage: async message => {
    await new Promise(resolve => setImmediate(resolve));
    console.log(`message ${message.data.text}`);
  },
  handleGap: () => console.log("gap"),
  offline: reason => console.log(`offline: ${reason}`),
});
console.log(`refused: ${reason}`);
