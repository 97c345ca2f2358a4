# How often each transfer of the ledger was booked, and the balance of each account.
sink: audit
source:
  log: ${env:WALTZ_LOG}
  record: ../../../../examples/ledger/schema/transfer.record.yaml
target: ${env:REPORTS_DB}
views:
  - table: transfers
    when: d.kind == "TRANSFER" || d.kind == "TRANSFER_OUT"
    key: { name: 'coalesce(d.type, "")' }
    count: bookings
  - table: balances
    each: { p: d.postings }
    key: { account: p.account }
    add: { balance_minor: 'p.side == "CR" ? p.amount_minor : -p.amount_minor' }
