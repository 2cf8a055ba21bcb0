// Gives examples/phone/sse.mjs the same two ordinary messages on each connection. The first one always fails.
import { listen } from "../../phone/sse.mjs";

Math.random = () => 0; // no delay between the connections
globalThis.fetch = async () => new Response("");
globalThis.EventSource = class extends EventTarget {
  static CLOSED = 2;
  constructor() {
    super();
    setImmediate(() => {
      for (const pos of ["e-1", "e-2"]) this.dispatchEvent(new MessageEvent("message", { data: JSON.stringify({ pos }) }));
    });
  }
  close() { this.readyState = 2; }
};

const stop = new AbortController();
let failures = 0;
await listen("", {
  position: "",
  token: async () => "",
  async handleMessage({ pos }) {
    if (pos === "e-1") throw new Error("failed");
    console.log(`message ${pos}`);
    stop.abort();
  },
  handleGap: () => console.log(`gap after ${failures} failures`),
  offline: () => { if (++failures > 100) stop.abort(); },
}, stop.signal);
