// Runs devices with the JavaScript library for rights_library_long_test.go. Both sides write one JSON object in each line.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const library = new URL("../../../../clients/js/", import.meta.url);
const { connect } = await import(new URL("dist/rooms.js", library));
const { signToken, signSubscriptionToken } = await import(new URL("dist/backend.js", library));
const WebSocket = createRequire(library)("ws");

const write = line => console.log(JSON.stringify(line));
const tokenRequests = new Map();
let requests = 0;

/** One page. It reconnects as it likes, but reaches only the node in `address`. */
class Device {
  address = "";
  lines = new Set(); // functions that cut its sockets and requests
  rooms = new Map();
  refusals = 0; // of connection tokens, since the last command

  constructor(number) {
    this.tell = (type, fields) => write({ device: number, type, ...fields });
  }

  token(group) {
    if (!this.address) throw new Error("offline");
    this.tell("token", { ref: ++requests, group });
    return new Promise(resolve => tokenRequests.set(requests, resolve));
  }

  route(url) {
    return String(url).replace("nowhere.invalid", this.address || "127.0.0.1:1");
  }

  start() {
    const device = this;
    this.rooms.clear();
    this.push = connect("http://nowhere.invalid/connect", {
      pos: this.push?.pos,
      WebSocket: class extends WebSocket {
        constructor(url, protocols) {
          super(device.route(url), protocols);
          device.tell("log", { text: "requests " + url.replace(/token=[^&]*/g, "token") });
          device.lines.add(() => this.terminate());
          this.on("error", () => {}).on("message", frame => device.tell("log", { text: "gets " + frame }));
        }
      },
      fetch: (url, init) => {
        const cut = new AbortController();
        this.tell("log", { text: "fetches " + String(url).replace(/token=[^&]*/g, "token") });
        this.lines.add(() => cut.abort());
        return fetch(this.route(url), { ...init, signal: init.signal ? AbortSignal.any([init.signal, cut.signal]) : cut.signal });
      },
      token: (_, refused) => {
        this.refusals += refused ? 1 : 0;
        return this.token("");
      },
      onMessage: m => this.tell("message", { text: m.data }),
      onDelete: d => this.tell("deleted", { group: d.group ?? d.user, text: d.id }),
      onGap: gap => (gap.groups ?? [""]).forEach(group => {
        this.tell("gap", { group, text: gap.reason });
        if (gap.reason === "removed" || gap.reason === "forbidden") this.leaveRoom(group);
      }),
      onError: error => this.tell("log", { text: `reports ${error.code}: ${error.message}` }),
      onState: state => this.tell("state", { text: state }),
    });
  }

  async connect({ text: address }) {
    await this.leave();
    this.address = address;
    this.refusals = 0;
    if (!this.push || this.push.state === "closed") this.reload();
    for (const end = Date.now() + 20_000; this.push.state !== "open" && Date.now() < end; await sleep(20)) {
      if (this.push.state === "closed" || this.refusals > 2) return this.leave().then(() => "refused");
      this.push.check();
    }
    return this.push.state === "open" ? "" : this.leave().then(() => "no connection");
  }

  /** After a ban, the user loads the page again, which has saved its positions. */
  reload() {
    const saved = [...this.rooms];
    this.start();
    for (const [group, room] of saved) this.joinRoom(group, room.pos);
  }

  async leave() {
    this.address = "";
    for (const cut of this.lines) cut();
    this.lines.clear();
    while (this.push?.state === "open") await sleep(5);
    return "";
  }

  /** The page gives a room up when two new tokens in a row are refused. */
  joinRoom(group, pos) {
    let refusals = 0;
    const room = this.push.subscribe(group, {
      pos,
      onMessage() {},
      token: async (_, refused) => (refusals = refused ? refusals + 1 : 0) > 2 ? null : await this.token(group) || null,
    });
    this.rooms.set(group, room);
    room.ready.catch(() => {
      if (this.rooms.get(group) !== room || this.push.state === "closed") return;
      this.tell("gap", { group, text: "forbidden" });
      this.leaveRoom(group);
    });
    return room;
  }

  leaveRoom(group) {
    this.rooms.get(group)?.close();
    this.rooms.delete(group);
  }

  subscribe({ group }) {
    const room = this.rooms.get(group) ?? this.joinRoom(group);
    return Promise.race([room.ready.then(() => "", () => "refused"), sleep(20_000, "no response", { ref: false })]);
  }

  async unsubscribe({ group }) {
    this.leaveRoom(group);
    await sleep(0);
    await this.push.up(0).catch(() => {}); // its response follows that of the unbind
    return "";
  }
}

const devices = new Map();

function run(command) {
  if (command.type === "sign") {
    const { user, groups, join } = command.grant;
    return join ? signSubscriptionToken(command.text, { user, group: join, ttl: 600 }) : signToken(command.text, { user, groups, ttl: 3600 });
  }
  if (!devices.has(command.device)) devices.set(command.device, new Device(command.device));
  return devices.get(command.device)[command.type](command);
}

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line);
  if (command.type === "token") {
    tokenRequests.get(command.ref)(command.text ?? "");
    tokenRequests.delete(command.ref);
  } else {
    void Promise.resolve(run(command)).then(text => write({ type: "result", ref: command.ref, text }));
  }
}
process.exit();
