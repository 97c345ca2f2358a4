# Withdrawals of 20,000 CZK or more that somebody should look at. When money comes back to the
# account, its withdrawal leaves the list.
sink: large-withdrawals
source:
  log: ${env:WALTZ_LOG:-waltz://127.0.0.1:7171}
  record: ../ledger/schema/transfer.record.yaml
target: ${env:REPORTS_DB:-sqlite:///var/tmp/reports.db}
views:
  - table: large_withdrawal
    partitions: exclusive           # an account belongs to one partition of the log
    key: [account]
    indexes: [booked_on]
    rules:
      - name: withdrawal
        when: d.type == "VYBER" && d.amount_minor != null && d.amount_minor >= 2000000 && d.from != null && coalesce(d.currency, "CZK") == "CZK"
        key: { account: d.from }
        set: { booked_on: d.booked_on, amount_minor: d.amount_minor, seen_at: tx.time }
      - name: money-came-back
        when: d.type == "PRIJEM" && d.amount_minor != null && d.amount_minor >= 2000000 && d.to != null && coalesce(d.currency, "CZK") == "CZK"
        key: { account: d.to }
        delete: true
        missing: ignore             # most accounts are not in the list
tests:
  - name: a small withdrawal is not in the list
    given:
      - { data: { kind: TRANSFER, type: VYBER, booked_on: 1993-01-03, from: 7, to: -1, amount_minor: 1999999, postings: [] } }
    expect: { large_withdrawal: none }
  - name: neither is one in yen, nor a hold
    given:
      - { data: { kind: TRANSFER, type: VYBER, booked_on: 1993-01-03, from: 7, to: 8, amount_minor: 2000000, currency: JPY, postings: [] } }
      - { data: { kind: HOLD_PLACED, type: VYBER, booked_on: 1993-01-03, currency: CZK, postings: [] } }
    expect: { large_withdrawal: none }
  - name: a large one is, until money comes back
    given:
      - { data: { kind: TRANSFER, type: VYBER, booked_on: 1993-01-03, from: 7, to: -1, amount_minor: 2000000, postings: [] } }
      - { data: { kind: TRANSFER, type: VYBER, booked_on: 1993-01-04, from: 8, to: -1, amount_minor: 6000000, postings: [] } }
      - { data: { kind: TRANSFER, type: PRIJEM, booked_on: 1993-01-05, from: -1, to: 7, amount_minor: 9000000, postings: [] } }
    expect:
      large_withdrawal: [{ account: 8, booked_on: 1993-01-04, amount_minor: 6000000 }]
