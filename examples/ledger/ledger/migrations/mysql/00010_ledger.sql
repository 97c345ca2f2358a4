-- The file for PostgreSQL explains the tables. MySQL commits each statement, so each can be repeated after a crash.
-- +goose NO TRANSACTION
-- +goose Up
CREATE TABLE IF NOT EXISTS accounts (
    account_id      bigint      PRIMARY KEY,
    currency        varchar(3)  NOT NULL,
    overdraft_minor bigint      NOT NULL,
    unlimited       boolean     NOT NULL,
    opened_on       varchar(10) NOT NULL,
    closed_on       varchar(10) NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
CREATE TABLE IF NOT EXISTS debits (account_id bigint PRIMARY KEY, total_minor bigint NOT NULL, postings bigint NOT NULL, holds text NOT NULL)
    ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
CREATE TABLE IF NOT EXISTS credits (account_id bigint PRIMARY KEY, total_minor bigint NOT NULL, postings bigint NOT NULL) ENGINE=InnoDB;
CREATE TABLE IF NOT EXISTS reversals (partition_no int, id bigint, booked_on varchar(10) NOT NULL, PRIMARY KEY (partition_no, id))
    ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

CREATE TABLE IF NOT EXISTS entries (
    partition_no int,
    id           bigint,
    kind         varchar(32)  NOT NULL,
    type         varchar(255) NOT NULL,
    booked_on    varchar(10)  NOT NULL,
    memo         varchar(500) NOT NULL,
    from_account bigint       NOT NULL,
    to_account   bigint       NOT NULL,
    amount_minor bigint       NOT NULL,
    PRIMARY KEY (partition_no, id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
CREATE TABLE IF NOT EXISTS postings (
    partition_no int,
    id           bigint,
    account_id   bigint,
    booked_on    varchar(10) NOT NULL,
    currency     varchar(3)  NOT NULL,
    amount_minor bigint      NOT NULL,
    PRIMARY KEY (partition_no, id, account_id),
    KEY postings_of_account (account_id, booked_on, id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;
CREATE TABLE IF NOT EXISTS crossings (
    partition_no int, id bigint, step int NOT NULL, reason varchar(255) NOT NULL,
    PRIMARY KEY (partition_no, id), KEY crossings_in_transit (step, partition_no)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin;

-- +goose Down
DROP TABLE IF EXISTS accounts, debits, credits, reversals, entries, postings, crossings;
