# How many transactions of each kind have moved money, and how much. A hold moves none.
sink: summary
source:
  log: ${env:WALTZ_LOG}
  record: ../../../examples/ledger/schema/transfer.record.yaml
target: ${env:REPORTS_DB}
views:
  - table: booking
    each: { p: d.postings }
    key: { partition_no: tx.partition, id: tx.id, currency: p.currency }
    set: { kind: d.kind }
    add: { amount_minor: 'p.side == "CR" ? p.amount_minor : 0' }
derived:
  - view: summary
    materialized: true
    sql: SELECT kind, currency, count(*) AS transactions, sum(amount_minor) AS amount_minor FROM booking GROUP BY kind, currency
