// A local server in place of a Web Push service, Google's token endpoint and FCM. It uses none of the example's libraries.
import assert from "node:assert/strict";
import { createDecipheriv, createECDH, generateKeyPairSync, hkdfSync, randomBytes, verify } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";

const decode = text => Buffer.from(text, "base64url");

function verifiedClaims(jwt, key) {
  const [header, payload, signature] = jwt.split(".");
  assert.ok(verify("sha256", Buffer.from(`${header}.${payload}`), { key, dsaEncoding: "ieee-p1363" }, decode(signature)));
  const claims = JSON.parse(decode(payload));
  assert.ok(claims.exp > Date.now() / 1000);
  return claims;
}

/** Decrypts a message of one record, as a browser does (RFC 8291). */
function decrypt(body, browser, secret) {
  const salt = body.subarray(0, 16);
  const sender = body.subarray(21, 21 + body[20]);
  const info = Buffer.concat([Buffer.from("WebPush: info\0"), browser.getPublicKey(), sender]);
  const material = Buffer.from(hkdfSync("sha256", browser.computeSecret(sender), secret, info, 32));
  const derive = (name, size) => Buffer.from(hkdfSync("sha256", material, salt, `Content-Encoding: ${name}\0`, size));
  const cipher = createDecipheriv("aes-128-gcm", derive("aes128gcm", 16), derive("nonce", 12)).setAuthTag(body.subarray(-16));
  const plain = Buffer.concat([cipher.update(body.subarray(21 + sender.length, -16)), cipher.final()]);
  return JSON.parse(plain.subarray(0, plain.lastIndexOf(2)));
}

/** statusOf chooses the response for a device. Accepted notifications collect in delivered, as "DEVICE TEXT". */
export async function startStandIn(statusOf) {
  const vapidPair = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const { x, y, d } = vapidPair.privateKey.export({ format: "jwk" });
  const vapid = { publicKey: Buffer.concat([Buffer.of(4), decode(x), decode(y)]).toString("base64url"), privateKey: d };
  const accountPair = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const browser = createECDH("prime256v1");
  const keys = { p256dh: browser.generateKeys("base64url"), auth: randomBytes(16).toString("base64url") };
  const delivered = [];

  function accept(device, text) {
    const status = statusOf(device);
    if (status === 200) delivered.push(`${device} ${text}`);
    return status;
  }

  function respond({ url, headers }, body) {
    if (url === "/token") {
      const claims = verifiedClaims(new URLSearchParams(String(body)).get("assertion"), accountPair.publicKey);
      assert.equal(claims.iss, "wake@shop.test");
      assert.match(claims.scope, /firebase\.messaging$/);
      return [200, { access_token: "granted", expires_in: 3600 }];
    }
    if (url === "/v1/projects/shop/messages:send") {
      assert.equal(headers.authorization, "Bearer granted");
      const { message } = JSON.parse(body);
      const status = accept(message.token, message.notification.body);
      return status === 410 ? [404, { error: { details: [{ errorCode: "UNREGISTERED" }] } }] : [status, {}];
    }
    const [, jwt, key] = headers.authorization.match(/^vapid t=(.+), k=(.+)$/);
    assert.equal(key, vapid.publicKey);
    assert.equal(verifiedClaims(jwt, vapidPair.publicKey).aud, origin);
    assert.equal(headers["content-encoding"], "aes128gcm");
    assert.ok(headers.ttl > 0 && body.length <= 4096);
    return [accept(url.slice(1), decrypt(body, browser, decode(keys.auth)).text), {}];
  }

  const server = createServer(async (request, response) => {
    const body = await buffer(request).catch(() => null); // the test kills the sender
    if (!body) return;
    const [status, result] = respond(request, body);
    response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(result));
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const origin = `http://127.0.0.1:${server.address().port}`;
  const account = {
    project_id: "shop",
    client_email: "wake@shop.test",
    private_key: accountPair.privateKey.export({ format: "pem", type: "pkcs8" }),
    token_uri: `${origin}/token`,
  };
  return { origin, vapid, account, keys, delivered };
}
