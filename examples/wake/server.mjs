// A back end that wakes a user's devices when they have not acknowledged a stored message. See README.md.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Webhook } from "standardwebhooks";
import { Outbox } from "./outbox.mjs";
import { fcm, webPush } from "./services.mjs";

const {
  PORT = "8002",
  STATE_FILE = "state.json",
  EVENTS_SECRET_FILE = "events-secret",
  VAPID_FILE = "vapid.json",
  VAPID_SUBJECT = "mailto:admin@example.com",
  PUSH_ORIGIN, // a further Web Push service
  FCM_KEY_FILE,
  FCM_URL = "https://fcm.googleapis.com",
} = process.env;
const BODY_MAX = 2 << 20;

const readJSON = file => JSON.parse(readFileSync(file, "utf8"));
const vapid = { ...readJSON(VAPID_FILE), subject: VAPID_SUBJECT };
const services = new Map([["web", webPush(vapid, PUSH_ORIGIN)]]);
if (FCM_KEY_FILE) services.set("fcm", fcm(readJSON(FCM_KEY_FILE), FCM_URL));
const outbox = new Outbox(STATE_FILE, services);
const webhook = new Webhook(readFileSync(EVENTS_SECRET_FILE, "utf8").trim());

/** Runs f, and gives its error an HTTP status. */
function orStatus(status, f) {
  try {
    return f();
  } catch (error) {
    throw Object.assign(error, { status });
  }
}

async function readBody(request) {
  let body = "";
  for await (const part of request.setEncoding("utf8")) {
    body += part;
    if (body.length > BODY_MAX) throw Object.assign(new Error("the body is too large"), { status: 413 });
  }
  return body;
}

function parseDevice(body) {
  const device = JSON.parse(body);
  const service = services.get(device.service);
  if (!service) throw new Error(`service must be ${[...services.keys()].join(" or ")}`);
  return { service: device.service, ...service.parse(device) };
}

async function route(request, response) {
  const { pathname, searchParams } = new URL(request.url, "http://localhost");
  const user = searchParams.get("user"); // in your back end, the user of the session
  const body = await readBody(request);
  const sendFile = (name, type) => response.writeHead(200, { "content-type": type }).end(readFileSync(new URL(name, import.meta.url)));
  switch (`${request.method} ${pathname}`) {
    case "GET /":
      return sendFile("page.html", "text/html");
    case "GET /worker.js":
      return sendFile("worker.js", "text/javascript");
    case "GET /key":
      return response.end(vapid.publicKey);
    case "PUT /devices":
      outbox.register(user, orStatus(400, () => parseDevice(body)));
      return response.end();
    case "DELETE /devices":
      outbox.unregister(user, orStatus(400, () => parseDevice(body)).address);
      return response.end();
    case "POST /events": {
      const { data } = orStatus(401, () => webhook.verify(body, request.headers));
      outbox.add(data.events.filter(event => event.type === "unacked"));
      return response.end(); // only now, because the node forgets the events that it gets a 200 for
    }
    default:
      return response.writeHead(404).end();
  }
}

const server = createServer((request, response) => {
  route(request, response).catch(error => response.writeHead(error.status ?? 500).end(error.message));
});
server.listen(Number(PORT), "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}/?user=ann`));
