"""Signs tokens, publishes messages and verifies webhooks for pushfleet. Needs Python 3.10."""

import base64
import contextlib
import hmac
import http.client
import json
import random
import ssl
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Mapping, Sequence
from typing import Any

Json = dict[str, Any]

RETRY_SECONDS = 45  # nodes recognize a repeated ID for a minute
WEBHOOK_TOLERANCE_SECONDS = 300


def sign_token(key: bytes, user: str, ttl: int = 3600, binds: Sequence[str] = ()) -> str:
    """Returns a client token that may subscribe to the groups in binds.

    key is the content of the HS256 secret file, or of client-tokens.key from pushctl init.
    """
    is_pem = b"-----BEGIN " in key
    header = {"alg": "ES256" if is_pem else "HS256", "typ": "JWT"}
    now = time.time()  # with its fraction, the token counts as later than a revocation in the same second
    claims = {"sub": user, "iat": now, "exp": int(now) + ttl, "binds": list(binds)}
    text = b".".join(_base64url(json.dumps(part).encode()) for part in (header, claims))
    signature = _sign_es256(key, text) if is_pem else hmac.digest(key.rstrip(b"\r\n"), text, "sha256")
    return (text + b"." + _base64url(signature)).decode()


def _base64url(data: bytes) -> bytes:
    return base64.urlsafe_b64encode(data).rstrip(b"=")


def _sign_es256(pem: bytes, text: bytes) -> bytes:
    # The standard library has no elliptic curves, so only this function needs a package.
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec, utils

    key = serialization.load_pem_private_key(pem, password=None)
    if not isinstance(key, ec.EllipticCurvePrivateKey) or key.curve.name != "secp256r1":
        raise ValueError("the token key must be a P-256 private key, as pushctl init creates it")
    r, s = utils.decode_dss_signature(key.sign(text, ec.ECDSA(hashes.SHA256())))
    return r.to_bytes(32, "big") + s.to_bytes(32, "big")


class Refused(Exception):
    """The request was refused, and repeating it would not help."""

    def __init__(self, status: int, reason: str) -> None:
        super().__init__(f"status {status}: {reason}")
        self.status = status


class _EarlyResponse(http.client.HTTPConnection):
    """Reads the response even if the server has stopped reading the request, as it does to refuse a large body."""

    def send(self, data: Any) -> None:
        if self.sock is None:
            self.connect()
        with contextlib.suppress(BrokenPipeError, ConnectionResetError, ssl.SSLEOFError):
            super().send(data)


class _EarlyResponseTLS(_EarlyResponse, http.client.HTTPSConnection):
    pass


class _Handler(urllib.request.HTTPSHandler, urllib.request.HTTPHandler):
    def http_open(self, req: urllib.request.Request) -> http.client.HTTPResponse:
        return self.do_open(_EarlyResponse, req)

    def https_open(self, req: urllib.request.Request) -> http.client.HTTPResponse:
        return self.do_open(_EarlyResponseTLS, req)


_OPENER = urllib.request.build_opener(_Handler)


def publish(url: str, message: Json, api_token: str = "") -> Json:
    """Publishes a message, and returns the node's result.

    Raises Refused, or TimeoutError if the outcome is still unknown after the retries.
    """
    body = json.dumps({"id": str(uuid.uuid4()), **message}).encode()
    request = urllib.request.Request(url + "/v1/send", body, {"Content-Type": "application/json"})
    if api_token:
        request.add_header("Authorization", "Bearer " + api_token)
    deadline = time.monotonic() + RETRY_SECONDS
    backoff = 0.2
    while True:
        wait = random.uniform(backoff / 2, backoff)
        try:
            with _OPENER.open(request, timeout=15) as response:
                result: Json = json.load(response)
            if _is_final(result):
                return result
            problem = json.dumps(result)
        except urllib.error.HTTPError as error:
            problem = f"{error.headers.get('Pushfleet-Error', '')} {error.headers.get('Pushfleet-Error-Message', error.reason)}"
            if error.code < 500 and error.code not in (408, 429):
                raise Refused(error.code, problem) from None
            retry_after = error.headers.get("Retry-After", "")
            if retry_after.isdigit():
                wait += int(retry_after)
        except (OSError, http.client.HTTPException, json.JSONDecodeError) as error:
            problem = str(error)
        if time.monotonic() + wait > deadline:
            raise TimeoutError(f"publish to {url}: {problem}")
        time.sleep(wait)
        backoff = min(backoff * 2, 5)


def _is_final(result: Json) -> bool:
    uncertain = {"unreachable", "link_full", "store"} & result.get("dropped", {}).keys()
    return not uncertain and not result.get("pending")


def verify_webhook(secret: str, headers: Mapping[str, str], body: bytes) -> list[Json]:
    """Returns the events of a webhook request, or raises ValueError.

    secret is one line of --events-secret-file, and body is the unparsed request body.
    """
    fields = {name.lower(): value for name, value in headers.items()}
    timestamp = fields.get("webhook-timestamp", "")
    key = base64.b64decode(secret.strip().removeprefix("whsec_"))
    signed = f"{fields.get('webhook-id', '')}.{timestamp}.".encode() + body
    expected = b"v1," + base64.b64encode(hmac.digest(key, signed, "sha256"))
    signatures = fields.get("webhook-signature", "").encode().split()
    if not any(hmac.compare_digest(signature, expected) for signature in signatures):
        raise ValueError("the webhook's signature is wrong")
    if abs(time.time() - int(timestamp)) > WEBHOOK_TOLERANCE_SECONDS:
        raise ValueError("the webhook's timestamp is more than 5 minutes off")
    events: list[Json] = json.loads(body)["data"]["events"]
    return events
