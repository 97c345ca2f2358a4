# The 23 questions of the Nexmark benchmark, restated as materialized views. Where rows could tie, an ID decides.
sink: nexmark
target: postgres://127.0.0.1/nexmark
source:
  record:
    gone: bool # the row is deleted
    person: { type: record, null: true, of: { id: int64, name: text, city: text, state: text, joined: timestamp } }
    auction: { type: record, null: true, of: { id: int64, item: text, seller: int64, category: int64, opened: timestamp, expires: timestamp } }
    bid: { type: record, null: true, of: { id: int64, auction: int64, bidder: int64, price: int64, channel: text, url: text, placed: timestamp, extra: text } }
views:
  - table: person
    key: { id: d.person.id }
    rules:
      - { when: has(d.person) && d.gone, delete: true }
      - when: has(d.person)
        set:
          name: d.person.name
          city: d.person.city
          state: d.person.state
          joined: d.person.joined
  - table: auction
    key: { id: d.auction.id }
    rules:
      - { when: has(d.auction) && d.gone, delete: true }
      - when: has(d.auction)
        set:
          item: d.auction.item
          seller: d.auction.seller
          category: d.auction.category
          opened: d.auction.opened
          expires: d.auction.expires
  - table: bid
    key: { id: d.bid.id }
    rules:
      - { when: has(d.bid) && d.gone, delete: true }
      - when: has(d.bid)
        set:
          auction: d.bid.auction
          bidder: d.bid.bidder
          price: d.bid.price
          channel: d.bid.channel
          url: d.bid.url
          placed: d.bid.placed
          extra: d.bid.extra
        set_once: { arrived: tx.time }
derived:
  - view: q0 # all bids
    materialized: true
    sql: |
      SELECT auction, bidder, price, placed, extra FROM bid
  - view: q1 # prices in euros
    materialized: true
    sql: |
      SELECT auction, bidder, price * 0.908 AS euros, placed, extra FROM bid
  - view: q2 # the bids of some auctions
    materialized: true
    sql: |
      SELECT auction, price FROM bid WHERE auction % 123 = 0
  - view: q3 # who sells in one category, in three states
    materialized: true
    sql: |
      SELECT p.name, p.city, p.state, a.id AS auction
      FROM person p JOIN auction a ON a.seller = p.id
      WHERE p.state IN ('CA', 'ID', 'OR') AND a.category = 10
  - view: q4 # the average winning price of each category
    materialized: true
    sql: |
      SELECT category, avg(price) AS average
      FROM (
        SELECT a.category, max(b.price) AS price
        FROM auction a JOIN bid b ON b.auction = a.id AND b.placed BETWEEN a.opened AND a.expires
        GROUP BY a.id, a.category
      ) won
      GROUP BY category
  - view: q5 # the auctions with most bids, in windows of 10 seconds that begin every 2
    materialized: true
    sql: |
      WITH counted AS (
        SELECT date_bin(interval '2 seconds', b.placed, timestamptz '2000-01-01 00:00:00+00') - hop.back * interval '1 second' AS begins,
          b.auction, count(*) AS bids
        FROM bid b CROSS JOIN (VALUES (0), (2), (4), (6), (8)) AS hop (back)
        GROUP BY 1, 2
      )
      SELECT c.begins, c.auction, c.bids
      FROM counted c JOIN (SELECT begins, max(bids) AS bids FROM counted GROUP BY begins) most USING (begins, bids)
  - view: q6 # the average winning price of an auction and its seller's ten before it
    materialized: true
    sql: |
      SELECT seller, auction, avg(price) OVER (PARTITION BY seller ORDER BY placed, auction ROWS 10 PRECEDING) AS average
      FROM (
        SELECT a.seller, b.auction, b.price, b.placed,
          row_number() OVER (PARTITION BY b.auction ORDER BY b.price DESC, b.placed) AS place
        FROM auction a JOIN bid b ON b.auction = a.id AND b.placed BETWEEN a.opened AND a.expires
      ) ranked
      WHERE place = 1
  - view: q7 # the highest bids of each 10 seconds
    materialized: true
    sql: |
      SELECT b.auction, b.bidder, b.price, b.placed, b.extra
      FROM bid b JOIN (
        SELECT date_bin(interval '10 seconds', placed, timestamptz '2000-01-01 00:00:00+00') AS begins, max(price) AS price
        FROM bid GROUP BY 1
      ) top ON top.price = b.price AND b.placed BETWEEN top.begins AND top.begins + interval '10 seconds'
  - view: q8 # people who opened an auction in the 10 seconds in which they joined
    materialized: true
    sql: |
      SELECT p.id, p.name, p.begins
      FROM (SELECT id, name, date_bin(interval '10 seconds', joined, timestamptz '2000-01-01 00:00:00+00') AS begins FROM person) p
      WHERE EXISTS (
        SELECT 1 FROM auction a
        WHERE a.seller = p.id AND date_bin(interval '10 seconds', a.opened, timestamptz '2000-01-01 00:00:00+00') = p.begins
      )
  - view: q9 # the winning bid of each auction
    materialized: true
    sql: |
      SELECT DISTINCT ON (a.id) a.id AS auction, a.item, a.seller, a.category, a.expires, b.bidder, b.price, b.placed
      FROM auction a JOIN bid b ON b.auction = a.id AND b.placed BETWEEN a.opened AND a.expires
      ORDER BY a.id, b.price DESC, b.placed, b.id
  - view: q10 # bids with their day and minute
    materialized: true
    sql: |
      SELECT auction, bidder, price, placed, extra, to_char(placed, 'YYYY-MM-DD') AS on_day, to_char(placed, 'HH24:MI') AS at_minute
      FROM bid
  - view: q11 # a bidder's sessions, which end after 10 seconds without a bid
    materialized: true
    sql: |
      WITH gaps AS (
        SELECT bidder, placed, placed - lag(placed) OVER (PARTITION BY bidder ORDER BY placed) AS gap FROM bid
      ), numbered AS (
        SELECT bidder, placed, count(*) FILTER (WHERE gap > interval '10 seconds') OVER (PARTITION BY bidder ORDER BY placed) AS visit
        FROM gaps
      )
      SELECT bidder, count(*) AS bids, min(placed) AS begins, max(placed) + interval '10 seconds' AS ends
      FROM numbered GROUP BY bidder, visit
  - view: q12 # a bidder's bids in each 10 seconds of their arrival in the log
    materialized: true
    sql: |
      SELECT bidder, date_bin(interval '10 seconds', arrived, timestamptz '2000-01-01 00:00:00+00') AS begins, count(*) AS bids
      FROM bid GROUP BY 1, 2
  - view: q13 # bids with a label from a list that never changes
    materialized: true
    sql: |
      SELECT b.auction, b.bidder, b.price, b.placed, side.label
      FROM bid b JOIN (SELECT k, 'label ' || k::text AS label FROM generate_series(0, 9999) AS g (k)) side ON side.k = b.auction % 10000
  - view: q14 # large bids, with the time of day and a count of letters
    materialized: true
    sql: |
      SELECT auction, bidder, price * 0.908 AS euros, placed, extra,
        CASE WHEN extract(hour FROM placed) BETWEEN 8 AND 18 THEN 'day'
          WHEN extract(hour FROM placed) IN (7, 19) THEN 'twilight' ELSE 'night' END AS time_of_day,
        length(extra) - length(replace(extra, 'c', '')) AS letters
      FROM bid WHERE price * 0.908 > 1000000 AND price * 0.908 < 50000000
  - view: q15 # bids, bidders and auctions of each day, in three ranges of prices
    materialized: true
    sql: |
      SELECT to_char(placed, 'YYYY-MM-DD') AS on_day,
        count(*) AS bids,
        count(*) FILTER (WHERE price < 10000) AS low_bids,
        count(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS middle_bids,
        count(*) FILTER (WHERE price >= 1000000) AS high_bids,
        count(DISTINCT bidder) AS bidders,
        count(DISTINCT bidder) FILTER (WHERE price < 10000) AS low_bidders,
        count(DISTINCT bidder) FILTER (WHERE price >= 10000 AND price < 1000000) AS middle_bidders,
        count(DISTINCT bidder) FILTER (WHERE price >= 1000000) AS high_bidders,
        count(DISTINCT auction) AS auctions,
        count(DISTINCT auction) FILTER (WHERE price < 10000) AS low_auctions,
        count(DISTINCT auction) FILTER (WHERE price >= 10000 AND price < 1000000) AS middle_auctions,
        count(DISTINCT auction) FILTER (WHERE price >= 1000000) AS high_auctions
      FROM bid GROUP BY 1
  - view: q16 # the same for each channel
    materialized: true
    sql: |
      SELECT channel, to_char(placed, 'YYYY-MM-DD') AS on_day, max(to_char(placed, 'HH24:MI')) AS last_minute,
        count(*) AS bids,
        count(*) FILTER (WHERE price < 10000) AS low_bids,
        count(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS middle_bids,
        count(*) FILTER (WHERE price >= 1000000) AS high_bids,
        count(DISTINCT bidder) AS bidders,
        count(DISTINCT bidder) FILTER (WHERE price < 10000) AS low_bidders,
        count(DISTINCT bidder) FILTER (WHERE price >= 10000 AND price < 1000000) AS middle_bidders,
        count(DISTINCT bidder) FILTER (WHERE price >= 1000000) AS high_bidders,
        count(DISTINCT auction) AS auctions,
        count(DISTINCT auction) FILTER (WHERE price < 10000) AS low_auctions,
        count(DISTINCT auction) FILTER (WHERE price >= 10000 AND price < 1000000) AS middle_auctions,
        count(DISTINCT auction) FILTER (WHERE price >= 1000000) AS high_auctions
      FROM bid GROUP BY 1, 2
  - view: q17 # the prices of each auction and day
    materialized: true
    sql: |
      SELECT auction, date_trunc('day', placed) AS on_day,
        count(*) AS bids,
        count(*) FILTER (WHERE price < 10000) AS low_bids,
        count(*) FILTER (WHERE price >= 10000 AND price < 1000000) AS middle_bids,
        count(*) FILTER (WHERE price >= 1000000) AS high_bids,
        min(price) AS lowest, max(price) AS highest, avg(price) AS average, sum(price) AS total
      FROM bid GROUP BY auction, date_trunc('day', placed)
  - view: q18 # the last bid of each bidder in each auction
    materialized: true
    sql: |
      SELECT DISTINCT ON (bidder, auction) auction, bidder, price, channel, url, placed, extra
      FROM bid ORDER BY bidder, auction, placed DESC, id DESC
  - view: q19 # the ten highest bids of each auction
    materialized: true
    sql: |
      SELECT * FROM (
        SELECT b.*, row_number() OVER (PARTITION BY auction ORDER BY price DESC, id) AS place FROM bid b
      ) ranked
      WHERE place <= 10
  - view: q20 # the bids of one category, with their auctions
    materialized: true
    sql: |
      SELECT b.auction, b.bidder, b.price, b.channel, b.url, b.placed, a.item, a.opened, a.expires, a.seller
      FROM auction a JOIN bid b ON b.auction = a.id
      WHERE a.category = 10
  - view: q21 # the number of a bid's channel, from its name or from the URL
    materialized: true
    sql: |
      SELECT * FROM (
        SELECT auction, bidder, price, channel,
          CASE lower(channel) WHEN 'apple' THEN '0' WHEN 'google' THEN '1' WHEN 'facebook' THEN '2' WHEN 'baidu' THEN '3'
            ELSE (regexp_match(url, '(?:^|&)channel_id=([^&]*)'))[1] END AS channel_id
        FROM bid
      ) numbered
      WHERE channel_id IS NOT NULL
  - view: q22 # the first three folders of the URL
    materialized: true
    sql: |
      SELECT auction, bidder, price, channel,
        split_part(url, '/', 4) AS folder1, split_part(url, '/', 5) AS folder2, split_part(url, '/', 6) AS folder3
      FROM bid
