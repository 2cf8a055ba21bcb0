// The registered devices and the notifications for them. In your back end, these are two database tables.
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";

const DEVICES_PER_USER = 10;
const PARALLEL = 16;
const KEEP_MS = 3600_000; // how long a notification is retried, and recognized if the node repeats its event
const RETRY_MAX_MS = 300_000;
const TEXT_MAX = 500; // both services limit a message to 4 KB

export class Outbox {
  #file;
  #services;
  #devices = [];
  #jobs = [];
  #sending = new Set();

  constructor(file, services) {
    this.#file = file;
    this.#services = services;
    if (existsSync(file)) {
      const saved = JSON.parse(readFileSync(file, "utf8"));
      this.#devices = saved.devices;
      this.#jobs = saved.jobs;
    }
    setInterval(() => this.#sendDue(), 250).unref();
  }

  /** A device belongs to the user who registered it last. */
  register(user, device) {
    this.#devices = this.#devices.filter(d => d.address !== device.address);
    this.#devices.push({ ...device, user });
    const own = this.#devicesOf(user);
    if (own.length > DEVICES_PER_USER) this.unregister(user, own[0].address);
    this.#save();
  }

  unregister(user, address) {
    this.#devices = this.#devices.filter(d => d.user !== user || d.address !== address);
    this.#save();
  }

  /** Saves one job for each unacked event and device of its user. */
  add(events) {
    for (const { user, unacked, data } of events) {
      const note = { tag: String(unacked), text: String(data?.text ?? "You have a new message").slice(0, TEXT_MAX) };
      if (this.#jobs.some(job => job.user === user && job.note.tag === note.tag)) continue;
      for (const { address } of this.#devicesOf(user)) {
        this.#jobs.push({ user, address, note, created: Date.now(), due: 0, tries: 0, done: false });
      }
    }
    this.#save();
  }

  #devicesOf(user) {
    return this.#devices.filter(d => d.user === user);
  }

  #sendDue() {
    this.#jobs = this.#jobs.filter(job => Date.now() - job.created < KEEP_MS);
    for (const job of this.#jobs) {
      if (this.#sending.size === PARALLEL) return;
      if (job.done || job.due > Date.now() || this.#sending.has(job)) continue;
      this.#sending.add(job);
      this.#send(job).catch(console.error).finally(() => this.#sending.delete(job));
    }
  }

  async #send(job) {
    const device = this.#devicesOf(job.user).find(d => d.address === job.address);
    const service = this.#services.get(device?.service);
    let result = { outcome: "dropped", detail: "the device is no longer registered" };
    if (service) result = await service.send(device, job.note).catch(error => ({ outcome: "retry", detail: error.message }));
    console.log(`message ${job.note.tag} for ${job.user}: ${result.outcome} (${result.detail})`);
    if (result.outcome === "expired") this.unregister(job.user, job.address);
    const backoff = Math.min(1000 * 2 ** job.tries, RETRY_MAX_MS) * (1 + Math.random()) / 2;
    job.due = Date.now() + Math.max(backoff, result.afterMs ?? 0);
    job.done = result.outcome !== "retry";
    job.tries++;
    this.#save();
  }

  #save() {
    writeFileSync(`${this.#file}.new`, JSON.stringify({ devices: this.#devices, jobs: this.#jobs }), { mode: 0o600, flush: true });
    renameSync(`${this.#file}.new`, this.#file);
  }
}
