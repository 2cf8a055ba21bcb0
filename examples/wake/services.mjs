// The push services. parse checks a registration. send resolves to an outcome: sent, expired, retry or dropped.
import { JWT } from "google-auth-library";
import { generateRequestDetails } from "web-push";

const TTL_SECONDS = 24 * 3600;
const TIMEOUT_MS = 15_000;

// A browser chooses its endpoint. Without this list, any user could make the back end call an internal address.
const BROWSER_SERVICES = /^https:\/\/(fcm\.googleapis\.com|[\w.-]+\.(push\.services\.mozilla\.com|push\.apple\.com|notify\.windows\.com))$/;

const call = (url, options) => fetch(url, { ...options, redirect: "error", signal: AbortSignal.timeout(TIMEOUT_MS) });

function resultOf(response, expired) {
  const detail = `status ${response.status}`;
  if (response.ok) return { outcome: "sent", detail };
  if (expired) return { outcome: "expired", detail };
  if (response.status < 500 && ![401, 408, 429].includes(response.status)) return { outcome: "dropped", detail };
  const after = response.headers.get("retry-after");
  return { outcome: "retry", detail, afterMs: Number(after) * 1000 || Date.parse(after) - Date.now() || 0 };
}

/** Web Push, for browsers. */
export function webPush(vapidDetails, furtherOrigin) {
  const encrypt = ({ address, keys }, note) =>
    generateRequestDetails({ endpoint: address, keys }, JSON.stringify(note), { vapidDetails, TTL: TTL_SECONDS, urgency: "high" });
  return {
    parse({ endpoint, keys }) {
      const { origin, href } = new URL(endpoint);
      if (!BROWSER_SERVICES.test(origin) && origin !== furtherOrigin) throw new Error("the endpoint is not a known push service: set PUSH_ORIGIN to allow it");
      const device = { address: href, keys: { p256dh: keys?.p256dh, auth: keys?.auth } };
      encrypt(device, {}); // throws if the keys are not valid
      return device;
    },
    async send(device, note) {
      const { method, headers, body } = encrypt(device, note);
      const response = await call(device.address, { method, headers, body });
      await response.body?.cancel();
      return resultOf(response, response.status === 404 || response.status === 410);
    },
  };
}

/** Firebase Cloud Messaging, for Android and iOS apps. account is the key file of a service account. */
export function fcm(account, url) {
  // Unlike GoogleAuth, JWT uses only the given key: it looks for no default credentials and no metadata server.
  const auth = new JWT({
    email: account.client_email,
    key: account.private_key,
    scopes: ["https://www.googleapis.com/auth/firebase.messaging"],
    transporterOptions: { fetchImplementation: (_, options) => call(account.token_uri, options) }, // the library ignores token_uri
  });
  return {
    parse({ token }) {
      if (typeof token !== "string" || !/^[\w:-]{1,4096}$/.test(token)) throw new Error("token must be an FCM registration token");
      return { address: token };
    },
    async send(device, note) {
      const { token } = await auth.getAccessToken();
      const message = {
        token: device.address,
        notification: { body: note.text },
        android: { priority: "HIGH", ttl: `${TTL_SECONDS}s`, notification: { tag: note.tag } },
        apns: { headers: { "apns-collapse-id": note.tag } },
      };
      const response = await call(`${url}/v1/projects/${account.project_id}/messages:send`, {
        method: "POST",
        headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
        body: JSON.stringify({ message }),
      });
      const { error } = await response.json().catch(() => ({}));
      // A bare 404 can also mean a wrong project, which must not remove every device.
      return resultOf(response, error?.details?.some(detail => detail.errorCode === "UNREGISTERED"));
    },
  };
}
