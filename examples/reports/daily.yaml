# What the bank booked each day: how many transactions of each type, and how much money.
sink: daily
source:
  log: ${env:WALTZ_LOG:-waltz://127.0.0.1:7171}
  record: ../ledger/schema/transfer.record.yaml
target: ${env:REPORTS_DB:-sqlite:///var/tmp/reports.db}
views:
  - table: daily
    when: d.type != null && d.amount_minor != null   # only bookings have them
    key: { date: d.booked_on, type: d.type }
    count: transactions
    add: { amount_minor: d.amount_minor }
tests:
  - name: two payments of one day are one row
    given:
      - { data: { kind: TRANSFER, type: PRIJEM, booked_on: 1993-01-03, amount_minor: 100, postings: [] } }
      - { data: { kind: TRANSFER, type: PRIJEM, booked_on: 1993-01-03, amount_minor: 50, postings: [] } }
      - { data: { kind: TRANSFER, type: VYBER, booked_on: 1993-01-03, amount_minor: 7, postings: [] } }
      - { data: { kind: ACCOUNT_OPENED, booked_on: 1993-01-04, account: 1, currency: CZK, postings: [] } }
    expect:
      daily:
        - { date: 1993-01-03, type: PRIJEM, transactions: 2, amount_minor: 150 }
        - { date: 1993-01-03, type: VYBER, transactions: 1, amount_minor: 7 }
