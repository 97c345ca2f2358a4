-- +goose Up
INSERT INTO accounts (account_id, currency, overdraft_minor, unlimited, opened_on, closed_on)
SELECT account_id, 'CZK', 0, false, opened_on, coalesce(closed_on, '') FROM account WHERE account_id > 0;

INSERT INTO debits (account_id, total_minor, postings, holds)
SELECT account_id, -sum(amount_minor), count(*), 'null' FROM posting WHERE account_id > 0 AND amount_minor < 0 GROUP BY account_id;

INSERT INTO credits (account_id, total_minor, postings)
SELECT account_id, sum(amount_minor), count(*) FROM posting WHERE account_id > 0 AND amount_minor > 0 GROUP BY account_id;

INSERT INTO entries (partition_no, id, kind, type, booked_on, memo, from_account, to_account, amount_minor)
SELECT partition_no, id, kind, type, booked_on, '', from_account, to_account, amount_minor FROM earlier_entry;

INSERT INTO postings (partition_no, id, account_id, booked_on, currency, amount_minor)
SELECT partition_no, id, account_id, booked_on, 'CZK', amount_minor FROM posting JOIN account USING (account_id);

INSERT INTO crossings (partition_no, id, step, reason)
SELECT origin_partition, origin_id, CASE WHEN credited = 1 THEN 4 WHEN returned = 1 THEN 3 WHEN refused = 1 THEN 2 ELSE 1 END, reason FROM crossing;
