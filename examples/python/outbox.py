"""Publishes a message if, and only if, its database transaction commits.

Usage of the relay: outbox.py DATABASE URL, with an API token in PUSH_API_TOKEN if the URL needs one.
"""

import json
import os
import sqlite3
import sys
import time

from pushfleet import Json, Refused, publish

SCHEMA = """
CREATE TABLE IF NOT EXISTS outbox (
    id      TEXT PRIMARY KEY NOT NULL, -- the message's id
    message TEXT NOT NULL,
    error   TEXT                       -- set if the node has refused the message
)"""


def enqueue(db: sqlite3.Connection, message_id: str, message: Json) -> None:
    """Adds a message to the caller's transaction. message_id must name one event, such as order-9-shipped."""
    if "user" not in message and "group" not in message:
        raise ValueError("an outbox message needs one user or one group")
    db.execute("INSERT INTO outbox (id, message) VALUES (?, ?)", (message_id, json.dumps(message)))


def _parse(text: str) -> Json:
    """Refuses a damaged row as the node would, so that it does not block the later rows."""
    try:
        return {**json.loads(text)}
    except (ValueError, TypeError) as error:
        raise Refused(400, f"the row is not a JSON object: {error}") from None


def relay(db: sqlite3.Connection, url: str, api_token: str = "") -> int:
    """Publishes the oldest committed rows in order, and returns their number."""
    rows = db.execute("SELECT id, message FROM outbox WHERE error IS NULL ORDER BY rowid LIMIT 100").fetchall()
    for message_id, text in rows:
        try:
            publish(url, {**_parse(text), "id": message_id, "class": "stored"}, api_token)
        except Refused as refusal:
            if refusal.status not in (400, 413):
                raise  # the URL or the token is wrong, or the fleet has no store, so the row must wait
            with db:
                db.execute("UPDATE outbox SET error = ? WHERE id = ?", (str(refusal), message_id))
            print(f"{message_id} was refused: {refusal}", flush=True)
            continue
        # After a crash at this point, the row is published again with the same id.
        with db:
            db.execute("DELETE FROM outbox WHERE id = ?", (message_id,))
        print(f"{message_id} is stored", flush=True)
    return len(rows)


def main(database: str, url: str) -> None:
    db = sqlite3.connect(database, timeout=60)
    db.execute(SCHEMA)
    while True:
        try:
            if relay(db, url, os.environ.get("PUSH_API_TOKEN", "")) == 0:
                time.sleep(0.2)
        except TimeoutError as error:
            print(f"{error}; trying again", flush=True)
            time.sleep(1)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2])
