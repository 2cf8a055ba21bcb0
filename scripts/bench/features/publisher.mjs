// Publishes the messages in a file with the JavaScript library, once its standard input has ended.
import { readFileSync } from "node:fs";
import { publisher } from "../../../clients/js/dist/publish.js";

const [node, file] = process.argv.slice(2);
const messages = JSON.parse(readFileSync(file, "utf8"));
const push = publisher(node);
console.log("ready");
for await (const _ of process.stdin);
for (const message of messages) {
  push.send(message); // a rejection ends the program with an error
  await push.flush(5000);
}
await push.flush();
