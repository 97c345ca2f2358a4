# The trial balance: the debits and credits of each account, and their totals in each currency.
sink: trial-balance
source:
  log: ${env:WALTZ_LOG:-waltz://127.0.0.1:7171}
  record: ../ledger/schema/transfer.record.yaml
target: ${env:REPORTS_DB:-sqlite:///var/tmp/reports.db}
views:
  - table: turnover
    each: { p: d.postings }
    key: { account: p.account, currency: p.currency }
    add:
      debits_minor: 'p.side == "DR" ? p.amount_minor : 0'
      credits_minor: 'p.side == "CR" ? p.amount_minor : 0'
derived:
  - view: trial_balance
    sql: SELECT currency, sum(debits_minor) AS debits_minor, sum(credits_minor) AS credits_minor FROM turnover GROUP BY currency
  - view: in_transit                # the transit accounts have the even numbers below 0
    sql: SELECT currency, sum(credits_minor - debits_minor) AS amount_minor FROM turnover WHERE account < 0 AND account % 2 = 0 GROUP BY currency
verify:
  - name: debits equal credits
    sql: SELECT currency FROM trial_balance WHERE debits_minor <> credits_minor
tests:
  - name: each currency has its own totals, and its own money in transit
    given:
      - data: { kind: TRANSFER_OUT, booked_on: 2026-03-01, postings: [
          { account: 1, currency: EUR, side: DR, amount_minor: 2500 },
          { account: -2, currency: EUR, side: CR, amount_minor: 2500 }] }
      - data: { kind: REVERSAL, booked_on: 2026-03-02, postings: [
          { account: 2, currency: JPY, side: DR, amount_minor: 300 },
          { account: 3, currency: JPY, side: CR, amount_minor: 300 }] }
    expect:
      trial_balance:
        - { currency: EUR, debits_minor: 2500, credits_minor: 2500 }
        - { currency: JPY, debits_minor: 300, credits_minor: 300 }
      in_transit: [{ currency: EUR, amount_minor: 2500 }]
