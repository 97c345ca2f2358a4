"""Sells the seats of a theatre, together with the Go service. Each line of stdin is SEAT CUSTOMER."""

import http.client
import json
import os
import sqlite3
import ssl
import sys
import time
import urllib.parse
import uuid
from collections.abc import Callable
from typing import Any

Json = dict[str, Any]
GATEWAY = urllib.parse.urlsplit(os.environ.get("WALTZ_URL", "http://127.0.0.1:7180"))
TRANSACTIONS = "/v1/partitions/0/transactions"
CONFLICTS = ("lock-conflict", "stale")


class Declined(Exception):
    """The decision is no. Nothing was written."""


def call(path: str, body: Json | None = None) -> Json:
    """Sends the same request until the answer is a result or a conflict. A request ID makes that safe."""
    headers = {"Content-Type": "application/json"}
    if token := os.environ.get("WALTZ_TOKEN"):
        headers["Authorization"] = "Bearer " + token.strip()
    connect = http.client.HTTPSConnection if GATEWAY.scheme == "https" else http.client.HTTPConnection
    for attempt in range(30):
        connection = connect(GATEWAY.netloc, timeout=30)
        try:
            connection.request("POST" if body else "GET", path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            text = response.read().decode()
            if response.status == 200 or response.status == 409 and json.loads(text)["code"] in CONFLICTS:
                return dict(json.loads(text))
            if response.status not in (429, 502, 503, 504):  # 504: nobody knows whether it is committed
                raise RuntimeError(text)
        except (OSError, http.client.HTTPException) as error:  # nobody knows here either
            if isinstance(error, ssl.SSLCertVerificationError):
                raise
            text = str(error)
        finally:
            connection.close()
        print(f"trying {GATEWAY.netloc} again: {text.strip()}", file=sys.stderr)
        time.sleep(min(0.05 * 2**attempt, 2))
    raise TimeoutError("the gateway does not answer, so a sale may be committed or not")


def open_view(file: str) -> sqlite3.Connection:
    db, log_id = sqlite3.connect(file, timeout=60, isolation_level=None), call("/v1/log")["log_id"]
    db.execute("CREATE TABLE IF NOT EXISTS seats (seat TEXT PRIMARY KEY, customer BIGINT NOT NULL)")
    db.execute("CREATE TABLE IF NOT EXISTS mark (one INTEGER PRIMARY KEY, log_id TEXT, high_water_mark BIGINT, stamp TEXT)")
    db.execute("INSERT INTO mark VALUES (1, ?, -1, '0') ON CONFLICT DO NOTHING", (log_id,))
    if db.execute("SELECT log_id FROM mark").fetchone()[0] != log_id:
        raise RuntimeError(f"{file} is the view of another log: delete it")
    return db


def position(db: sqlite3.Connection) -> tuple[int, str]:
    """Returns the view's high-water mark, and the stamp of that transaction."""
    mark, stamp = db.execute("SELECT high_water_mark, stamp FROM mark").fetchone()
    return int(mark), stamp


def stamp_at(mark: int) -> str:
    return str(call(f"{TRANSACTIONS}/{mark}")["stamp"])


def catch_up(db: sqlite3.Connection) -> None:
    """Applies the log. Rows and mark change in one SQL transaction, so a kill never parts them."""
    while True:
        with db:
            db.execute("BEGIN")
            db.execute("UPDATE mark SET one = 1")  # takes a lock: another process may apply to the same view
            mark, stamp = position(db)
            page = call(f"{TRANSACTIONS}?kind=booked&limit=1000&from={mark + 1}")
            if mark >= 0 and page.get("stamp") != stamp and stamp_at(mark) != stamp:
                raise RuntimeError("the log has lost transactions that the view has applied: delete the view")
            db.executemany("INSERT INTO seats VALUES (:Seat, :Customer)", [t["data"] for t in page["transactions"]])
            if page["scanned"]:
                mark = page["scanned"]["to"]
                stamp = page["stamp"] if mark == page["high_water_mark"] else stamp_at(mark)
                db.execute("UPDATE mark SET high_water_mark = :mark, stamp = :stamp", {"mark": mark, "stamp": stamp})
        if page["next"] is None:
            return


def transact(db: sqlite3.Connection, decide: Callable[[], Json]) -> int:
    """The transaction context: decides on the view, and again if the log says that the view was old."""
    while True:
        catch_up(db)
        with db:
            db.execute("BEGIN")
            # The mark comes first. On PostgreSQL, each statement sees what has been committed meanwhile,
            # and a mark that is newer than the rows would hide a sale from the log's check.
            mark, stamp = position(db)
            transaction = decide()
        answer = call(TRANSACTIONS, transaction | {"high_water_mark": mark, "stamp": stamp, "request_id": str(uuid.uuid4())})
        if answer.get("code") not in CONFLICTS:
            return int(answer["transaction_id"])


def book(db: sqlite3.Connection, seat: str, customer: str) -> Json:
    if not 0 < len(seat) <= 255 or "\0" in seat or not customer.isdecimal() or not 0 < int(customer) < 2**63:
        raise Declined("want a seat and a customer, such as A1 17")
    if row := db.execute("SELECT customer FROM seats WHERE seat = ?", (seat,)).fetchone():
        raise Declined(f"customer {row[0]} has this seat")
    data = {"Seat": seat, "Customer": int(customer)}
    return {"kind": "booked", "data": data, "write": [{"name": "seats", "text": seat}]}


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit("usage: echo A1 17 | python3 seats.py VIEW.db")
    db = open_view(sys.argv[1])
    for line in sys.stdin:
        seat, _, customer = line.lstrip("\ufeff").strip().rpartition(" ")
        try:
            result: Json = {"transaction_id": transact(db, lambda: book(db, seat, customer))}
        except Declined as why:
            result = {"declined": str(why)}
        print(json.dumps({"seat": seat} | result), flush=True)
    catch_up(db)


if __name__ == "__main__":
    main()
