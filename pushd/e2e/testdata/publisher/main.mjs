// The same program as main.go, for the JavaScript library. The tests bundle it with the library's source.
import { text } from "node:stream/consumers";
import { publisher } from "pushfleet/publish";

const [url, token, mode] = process.argv.slice(2);
const push = publisher(url, { token }), confirmed = [];

async function post(body) {
  const response = await fetch(`${url}/v1/send`, { method: "POST", body, headers: { authorization: `Bearer ${token}` } });
  const result = await response.text();
  if (!response.ok) throw new Error(result);
}

for (const line of (await text(process.stdin)).trimEnd().split("\n")) {
  const message = JSON.parse(line);
  const sent = (mode === "plain" ? post(line) : push.send(message)).then(() => confirmed.push(message.id));
  if (mode !== "together") await sent;
}
process.once("beforeExit", () => console.log(confirmed.join("\n")));
