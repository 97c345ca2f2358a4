-- All tables follow from the log. A date is a text such as 2026-01-31, and an amount is in minor units.
-- +goose Up
CREATE TABLE accounts (
    account_id      bigint  PRIMARY KEY,
    currency        text    NOT NULL,
    overdraft_minor bigint  NOT NULL,
    unlimited       boolean NOT NULL,
    opened_on       text    NOT NULL,
    closed_on       text    NOT NULL -- empty while it is open
);
-- A balance is the total of the credits minus that of the debits. Either row may be missing.
CREATE TABLE debits (account_id bigint PRIMARY KEY, total_minor bigint NOT NULL, postings bigint NOT NULL, holds text NOT NULL) WITH (fillfactor = 70);
CREATE TABLE credits (account_id bigint PRIMARY KEY, total_minor bigint NOT NULL, postings bigint NOT NULL) WITH (fillfactor = 70);
CREATE TABLE reversals (partition_no integer, id bigint, booked_on text NOT NULL, PRIMARY KEY (partition_no, id));

CREATE TABLE entries (
    partition_no integer,
    id           bigint,
    kind         text   NOT NULL,
    type         text   NOT NULL,
    booked_on    text   NOT NULL,
    memo         text   NOT NULL,
    from_account bigint NOT NULL, -- these three are 0 unless it is a step of a transfer, or a first deposit
    to_account   bigint NOT NULL,
    amount_minor bigint NOT NULL,
    PRIMARY KEY (partition_no, id)
);
CREATE TABLE postings (
    partition_no integer,
    id           bigint,
    account_id   bigint,
    booked_on    text   COLLATE "C" NOT NULL,
    currency     text   NOT NULL,
    amount_minor bigint NOT NULL, -- a debit is negative
    PRIMARY KEY (partition_no, id, account_id)
);
CREATE INDEX postings_of_account ON postings (account_id, booked_on, id);
-- How far each TRANSFER_OUT has come, and why it was refused.
CREATE TABLE crossings (partition_no integer, id bigint, step integer NOT NULL, reason text NOT NULL, PRIMARY KEY (partition_no, id));
CREATE INDEX crossings_in_transit ON crossings (partition_no) WHERE step < 3;

-- +goose Down
DROP TABLE accounts, debits, credits, reversals, entries, postings, crossings;
