# What the bank booked each day, by type and currency. An entry counts once for each account that it credits.
sink: daily
source:
  log: ${env:WALTZ_LOG:-waltz://127.0.0.1:7171}
  record: ../ledger/schema/transfer.record.yaml
target: ${env:REPORTS_DB:-sqlite:///var/tmp/reports.db}
views:
  - table: daily
    each: { p: 'd.postings.filter(x, x.side == "CR")' }   # a hold has none
    key: { date: d.booked_on, type: 'coalesce(d.type, d.kind)', currency: p.currency }
    count: transactions
    add: { amount_minor: p.amount_minor }
tests:
  - name: payments of one day are one row for each currency, and a hold is none
    given:
      - data: { kind: TRANSFER, type: PRIJEM, booked_on: 1993-01-03, postings: [
          { account: -1, currency: CZK, side: DR, amount_minor: 100 },
          { account: 1, currency: CZK, side: CR, amount_minor: 100 }] }
      - data: { kind: ENTRY, type: PRIJEM, booked_on: 1993-01-03, postings: [
          { account: 1, currency: CZK, side: DR, amount_minor: 50 },
          { account: 2, currency: CZK, side: CR, amount_minor: 50 },
          { account: 3, currency: JPY, side: DR, amount_minor: 7 },
          { account: 4, currency: JPY, side: CR, amount_minor: 7 }] }
      - data: { kind: HOLD_PLACED, type: HOLD, booked_on: 1993-01-03, postings: [] }
    expect:
      daily:
        - { date: 1993-01-03, type: PRIJEM, currency: CZK, transactions: 2, amount_minor: 150 }
        - { date: 1993-01-03, type: PRIJEM, currency: JPY, transactions: 1, amount_minor: 7 }
