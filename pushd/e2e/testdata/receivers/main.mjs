// The receivers of transports_test.go that run in Node. Each line of input starts one, and each line of output is an event.
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import Server from "pusher";
import pusherJS from "pusher-js";
import { WebSocket } from "ws";
import { connect } from "../../../../clients/js/src/index.ts";

// buffered acts like a proxy that passes on only complete responses.
async function buffered(url, init) {
  const response = await fetch(url, init);
  return new Response(await response.text(), response);
}

const library = options => ({ url, token }, say) => {
  connect(url, {
    ...options,
    token: () => token,
    onState: (state, why) => say(state, { text: why?.reason }),
    onMessage: ({ data }) => say("data", { code: data }),
    onGap: gap => say("gap", { text: JSON.stringify(gap) }),
  }).subscribe("shop:subscribed", { onMessage() {} });
};

// poll follows docs/protocol/resume.md.
async function poll({ url, token }, say) {
  let last = "", open = false;
  const positions = new Map([["", ""], ["shop:subscribed", ""]]);
  for (;;) {
    const query = new URLSearchParams({ token, poll: last ? 25 : 1, last });
    for (const [group, gpos] of positions) query.append(group === "shop:subscribed" ? "subscribe" : "gpos", `${group}@${gpos}`);
    const response = await buffered(`${url}?${query}`).catch(() => undefined);
    if (!response?.ok) {
      open = false;
      await pause(500);
      continue;
    }
    if (!open) say("open");
    open = true;
    for (const line of (await response.text()).split("\n").slice(0, -1)) {
      const frame = JSON.parse(line);
      last = frame.pos ?? last;
      if (frame.gpos !== undefined) positions.set(frame.group ?? "", frame.gpos);
      if (frame.type === "gap") say("gap", { text: line });
      if (!frame.type) say("data", { code: frame.data });
    }
  }
}

function pusher({ url, client: user }, say) {
  const { hostname: host, port } = new URL(url), key = "shop-key";
  const signer = new Server({ appId: "1001", key, secret: "7ad3773142a6692b25b8", host, port });
  const client = new (pusherJS.Pusher ?? pusherJS)(key, {
    wsHost: host, wsPort: port, wssPort: port, httpHost: host, cluster: "", forceTLS: false, enabledTransports: ["ws"], enableStats: false,
    userAuthentication: { customHandler: ({ socketId }, done) => done(null, signer.authenticateUser(socketId, { id: user.replace("shop:", "") })) },
  });
  client.connection.bind("message", ({ event, channel, data }) => {
    if (event === "message") say("data", { code: Number(data) });
    if (event === "pushfleet:gap") say("gap");
    if (event === "pusher:signin_success") say("signed-in"); // the user's messages can come before the open event
    if (event === "pusher_internal:subscription_succeeded" && channel.startsWith("#")) say("open"); // the user's channel comes last
  });
  client.connection.bind("disconnected", () => say("closed"));
  client.subscribe("subscribed");
  client.signin();
}

const kinds = {
  "js-websocket": library({ WebSocket }),
  "js-stream": library({ WebSocket: false }),
  "js-poll": library({ WebSocket: false, fetch: buffered }),
  "manual-poll": poll,
  "pusher-js": pusher,
};
createInterface({ input: process.stdin }).on("close", () => process.exit()).on("line", line => {
  const order = JSON.parse(line);
  kinds[order.kind](order, (event, more) => console.log(JSON.stringify({ client: order.client, event, ...more })));
});
