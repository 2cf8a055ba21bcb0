// A shop that tells its customers how far their orders are, and its staff of all orders. README.md beside it
// says how to start it.
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";

const { PORT = "8001", NODE = "http://127.0.0.1:7401", CLIENTS = "http://127.0.0.1:7400", SECRET_FILE, TOKEN_SECONDS = "300", PACE_MS = "3000" } = process.env;
const built = new URL("../../clients/js/dist/", import.meta.url); // in your project: the package pushfleet
const { publisher } = await import(new URL("publish.js", built));
const push = publisher(NODE);
const secret = readFileSync(SECRET_FILE, "utf8").trim();
const orders = []; // yours are in a database

/** A token for a page, in the form of a JSON Web Token. Staff is in a group that nobody else may join. */
function token(user) {
  const encode = value => Buffer.from(JSON.stringify(value)).toString("base64url");
  const now = Date.now() / 1000;
  const claims = { sub: user, iat: now, exp: Math.floor(now) + Number(TOKEN_SECONDS), binds: [], groups: user === "staff" ? ["orders"] : [] };
  const text = `${encode({ alg: "HS256" })}.${encode(claims)}`;
  return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
}

/** Tells who may know it. What cannot be sent now is in GET /orders all the same. */
function tell(order) {
  for (const to of [{ user: order.user }, { group: "orders" }]) {
    push.send({ ...to, class: "stored", data: order }).catch(error => console.error(`order ${order.number}: ${error.message}`));
  }
}

function take(user) {
  const order = { number: orders.length + 1, user, state: "accepted" };
  orders.push(order);
  tell(order);
  ["packed", "sent"].forEach((state, i) => setTimeout(() => {
    order.state = state;
    tell(order);
  }, (i + 1) * PACE_MS));
}

const server = createServer((request, response) => {
  const { pathname, searchParams } = new URL(request.url, "http://shop");
  const user = searchParams.get("user") ?? ""; // yours is known by its session; here everybody is who it says
  const answer = (type, body) => response.writeHead(200, { "content-type": type }).end(body);
  switch (`${request.method} ${pathname}`) {
    case "GET /": return answer("text/html", readFileSync(new URL("page.html", import.meta.url), "utf8").replace("CLIENTS", CLIENTS));
    case "GET /pushfleet.js": return answer("text/javascript", readFileSync(new URL("index.js", built)));
    case "GET /token": return answer("text/plain", token(user));
    case "GET /orders": return answer("application/json", JSON.stringify(orders.filter(order => user === "staff" || order.user === user)));
    case "POST /orders": take(user); return answer("text/plain", "");
  }
  return response.writeHead(404).end();
});
server.listen(Number(PORT), "127.0.0.1", () => {
  const page = `http://127.0.0.1:${server.address().port}/?user=`;
  console.log(`${page}ann and ${page}staff`);
});
