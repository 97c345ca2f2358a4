LOCK TABLE waltz_high_water_marks IN EXCLUSIVE MODE;
DELETE FROM totals;
INSERT INTO totals SELECT customer, sum(cents) FROM purchases GROUP BY customer;
