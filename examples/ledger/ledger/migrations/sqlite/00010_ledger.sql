-- The file for PostgreSQL explains the tables.
-- +goose Up
CREATE TABLE accounts (
    account_id      INTEGER PRIMARY KEY,
    currency        TEXT    NOT NULL,
    overdraft_minor INTEGER NOT NULL,
    unlimited       INTEGER NOT NULL,
    opened_on       TEXT    NOT NULL,
    closed_on       TEXT    NOT NULL
) STRICT;
CREATE TABLE debits (account_id INTEGER PRIMARY KEY, total_minor INTEGER NOT NULL, postings INTEGER NOT NULL, holds TEXT NOT NULL) STRICT;
CREATE TABLE credits (account_id INTEGER PRIMARY KEY, total_minor INTEGER NOT NULL, postings INTEGER NOT NULL) STRICT;
CREATE TABLE reversals (partition_no INTEGER, id INTEGER, booked_on TEXT NOT NULL, PRIMARY KEY (partition_no, id)) STRICT, WITHOUT ROWID;

CREATE TABLE entries (
    partition_no INTEGER,
    id           INTEGER,
    kind         TEXT    NOT NULL,
    type         TEXT    NOT NULL,
    booked_on    TEXT    NOT NULL,
    memo         TEXT    NOT NULL,
    from_account INTEGER NOT NULL,
    to_account   INTEGER NOT NULL,
    amount_minor INTEGER NOT NULL,
    PRIMARY KEY (partition_no, id)
) STRICT, WITHOUT ROWID;
CREATE TABLE postings (
    partition_no INTEGER,
    id           INTEGER,
    account_id   INTEGER,
    booked_on    TEXT    NOT NULL,
    currency     TEXT    NOT NULL,
    amount_minor INTEGER NOT NULL,
    PRIMARY KEY (partition_no, id, account_id)
) STRICT, WITHOUT ROWID;
CREATE INDEX postings_of_account ON postings (account_id, booked_on, id);
CREATE TABLE crossings (partition_no INTEGER, id INTEGER, step INTEGER NOT NULL, reason TEXT NOT NULL, PRIMARY KEY (partition_no, id)) STRICT, WITHOUT ROWID;
CREATE INDEX crossings_in_transit ON crossings (partition_no, step, reason) WHERE step < 3;

-- +goose Down
DROP TABLE accounts;
DROP TABLE debits;
DROP TABLE credits;
DROP TABLE reversals;
DROP TABLE entries;
DROP TABLE postings;
DROP TABLE crossings;
