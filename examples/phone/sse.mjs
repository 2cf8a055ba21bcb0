// Receives one user's messages with a standard EventSource and fetch.

/**
 * @typedef {object} App
 * @property {() => Promise<string>} token fetches a token from your back end, before each connection
 * @property {(message: any) => unknown} handleMessage may be async; if it fails, the message arrives again, and later messages wait
 * @property {() => unknown} handleGap may be async; reloads your state, because messages may be missing
 * @property {(reason: string) => void} offline reports why there is no connection; the client tries again
 * @property {string} position the ID of the last handled event, or ""; save it to resume after a restart
 */

/** After this many failures in a row, a message is replaced by a gap. A node parks most stored messages sooner. */
const ATTEMPTS_MAX = 20;

/**
 * Runs until a back end disconnects or bans the user, or the signal aborts, and resolves with the reason.
 * @param {string} url @param {App} app @param {AbortSignal} [signal] @returns {Promise<string>}
 */
export async function listen(url, app, signal) {
  const handle = handler(app);
  let failures = 0;
  while (!signal?.aborted) {
    const start = Date.now();
    try {
      const address = `${url}?token=${await app.token()}`;
      const close = await receive(address, app, handle, signal);
      if (close?.code === 4001) return close.reason;
      // EventSource hides the response to a failed request, so a poll finds the cause.
      const reason = close?.reason ?? await refusal(await poll(address, app.position));
      if (!close && reason === "barred") return reason;
      app.offline(reason);
    } catch (error) {
      app.offline(String(error)); // the network, a proxy or a handler has failed
    }
    if (Date.now() - start > 30_000) failures = 0;
    await new Promise(resolve => setTimeout(resolve, Math.random() * Math.min(30_000, 1000 * 2 ** failures)));
    failures++;
  }
  return "stopped";
}

/**
 * Returns a function that passes a frame to the app, and then advances the position.
 * @param {App} app @returns {(frame: any) => Promise<void>}
 */
function handler(app) {
  let attempts = 0;
  return async frame => {
    if (frame.type === "gap") await app.handleGap();
    if (!frame.type) await (++attempts > ATTEMPTS_MAX ? app.handleGap() : app.handleMessage(frame));
    if (!frame.type || frame.reason === "parked") attempts = 0;
    if (frame.pos) app.position = frame.pos;
  };
}

/**
 * Handles the events of one connection, and resolves with its close frame if it had one.
 * @param {string} address @param {App} app @param {(frame: any) => Promise<void>} handle @param {AbortSignal} [signal]
 * @returns {Promise<{code: number, reason: string} | undefined>}
 */
function receive(address, app, handle, signal) {
  const source = new EventSource(`${address}&ping=text&last=${app.position}`);
  const acknowledge = acknowledger(address, app);
  let silenceMs = 15_000;
  let timer;
  let handled = Promise.resolve(); // after a failure it stays rejected, so no later frame is handled
  return new Promise((resolve, reject) => {
    const end = (settle, value) => {
      source.close(); // it would otherwise reconnect with the old token
      clearTimeout(timer);
      signal?.removeEventListener("abort", stop);
      handled.then(() => settle(value), reject); // the next connection needs the final position
    };
    const stop = () => end(resolve, { code: 1000, reason: "stopped" });
    const watch = () => {
      clearTimeout(timer);
      timer = setTimeout(end, silenceMs, reject, new Error("no heartbeat"));
    };
    const enqueue = event => {
      if (source.readyState === EventSource.CLOSED) return;
      try {
        const frame = JSON.parse(event.data);
        if (frame.type === "close") return end(resolve, frame);
        if (frame.ping_ms) silenceMs = 2 * frame.ping_ms + 5000;
        watch();
        handled = handled.then(async () => {
          if (signal?.aborted) return;
          await handle(frame);
          if (frame.type === "gap" || !frame.type) acknowledge();
        });
        handled.catch(error => end(reject, error));
      } catch (error) {
        end(reject, error);
      }
    };
    for (const type of ["hello", "message", "gap", "ping", "close"]) source.addEventListener(type, enqueue);
    source.onerror = () => end(resolve, undefined);
    signal?.addEventListener("abort", stop);
    watch();
    if (signal?.aborted) stop();
  });
}

/**
 * Returns a function that acknowledges the newest position, with one request at a time.
 * @param {string} address @param {App} app @returns {() => Promise<void>}
 */
function acknowledger(address, app) {
  let sent = app.position;
  let busy = false;
  return async () => {
    if (busy) return;
    busy = true;
    while (sent !== app.position) {
      sent = app.position;
      // If this fails, the next acknowledgement or reconnect covers the position.
      await fetch(`${address}&ack=only&last=${sent}`, { signal: AbortSignal.timeout(15_000) })
        .then(response => response.text()).catch(() => {});
    }
    busy = false;
  };
}

/**
 * Tries a login. With tries=0, messages in the response do not count as delivery attempts.
 * @param {string} address @param {string} position @returns {Promise<Response>}
 */
function poll(address, position) {
  return fetch(`${address}&poll=1&tries=0&last=${position}`, { signal: AbortSignal.timeout(15_000) });
}

/**
 * Returns the code with which the node has refused a request, and throws after any other response.
 * @param {Response} response @returns {Promise<string>}
 */
async function refusal(response) {
  const body = await response.json().catch(() => ({}));
  if ([401, 403].includes(response.status) && body.code && body.error) return body.code;
  throw new Error(`the stream has ended, and a poll gets status ${response.status}`);
}
