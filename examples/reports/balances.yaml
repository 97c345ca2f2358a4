# The balance of each account, and when it last changed.
sink: balances
source:
  log: ${env:WALTZ_LOG:-waltz://127.0.0.1:7171}
  record: ../ledger/schema/transfer.record.yaml
target: ${env:REPORTS_DB:-sqlite:///var/tmp/reports.db}
views:
  - table: account_balance
    each: { p: d.postings }         # one row for each account that the transaction touches
    key: { account: p.account, currency: p.currency }
    add: { balance_minor: 'p.side == "CR" ? p.amount_minor : -p.amount_minor' }
    count: entries
    max: { last_booked_on: d.booked_on }
derived:
  - view: customer_balance          # without the bank's own accounts
    sql: SELECT account, currency, balance_minor, entries FROM account_balance WHERE account > 0
verify:
  - name: credits and debits are equal
    sql: SELECT currency FROM account_balance GROUP BY currency HAVING SUM(balance_minor) <> 0
tests:
  - name: a transfer moves money
    given:
      - data: { kind: TRANSFER, booked_on: 2026-03-01, postings: [
          { account: 1, currency: CZK, side: DR, amount_minor: 2500 },
          { account: 2, currency: CZK, side: CR, amount_minor: 2500 }] }
      - data: { kind: TRANSFER, booked_on: 2026-03-02, postings: [
          { account: 2, currency: CZK, side: DR, amount_minor: 300 },
          { account: -1, currency: CZK, side: CR, amount_minor: 300 }] }
    expect:
      account_balance:
        - { account: -1, currency: CZK, balance_minor: 300, entries: 1, last_booked_on: 2026-03-02 }
        - { account: 1, currency: CZK, balance_minor: -2500, entries: 1, last_booked_on: 2026-03-01 }
        - { account: 2, currency: CZK, balance_minor: 2200, entries: 2, last_booked_on: 2026-03-02 }
      customer_balance:
        - { account: 1, currency: CZK, balance_minor: -2500, entries: 1 }
        - { account: 2, currency: CZK, balance_minor: 2200, entries: 2 }
