# The trial balance. It is computed from the log, with no code of the services.
sink: trial
source:
  kinds:
    posted:
      Postings: [{ Account: text, Currency: text, Amount: int64 }]
views:
  - table: turnover
    each: { p: d.Postings }
    key: { account: p.Account, currency: p.Currency }
    add:
      debits: 'p.Amount < 0 ? -p.Amount : 0'
      credits: 'p.Amount > 0 ? p.Amount : 0'
derived:
  - view: trial_balance
    materialized: true
    sql: SELECT currency, sum(debits) AS debits, sum(credits) AS credits FROM turnover GROUP BY currency
  - view: balances
    sql: SELECT account, credits - debits AS balance FROM turnover
verify:
  - name: debits equal credits
    sql: SELECT currency FROM trial_balance WHERE debits <> credits
