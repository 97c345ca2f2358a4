# The pricing summary and the forecast of revenue, after queries 1 and 6 of TPC-H.
sink: pricing
source:
  record: { flag: text(1), status: text(1), shipped: date, quantity: int64,
    price: "decimal(15,2)", discount: "decimal(15,2)", tax: "decimal(15,2)" }
target: sqlite:///nowhere.db
views:
  - table: summary
    when: d.shipped <= date("1998-12-01") - 90
    key: { flag: d.flag, status: d.status }
    count: lines
    add:
      quantity: d.quantity
      price: d.price
      tax: d.tax
      net: d.price * (1 - d.discount)
      gross: d.price * (1 - d.discount) * (1 + d.tax)
  - table: forecast
    when: year(d.shipped) == 1994 && d.discount >= 0.06 - 0.01 && d.discount <= 0.06 + 0.01 && d.quantity < 24
    key: { year: year(d.shipped) }
    add: { revenue: d.price * d.discount }
derived:
  - view: total
    sql: SELECT sum(tax) AS tax, max(tax) AS most FROM summary
tests:
  - name: sums are exact, and both ends of a range count
    given:
      - { data: { flag: A, status: F, shipped: 1994-01-01, quantity: 17, price: 21168.23, discount: 0.07, tax: 0.02 } }
      - { data: { flag: A, status: F, shipped: 1994-12-31, quantity: 8, price: 1234567.89, discount: 0.05, tax: 0.06 } }
      - { data: { flag: N, status: O, shipped: 1998-09-02, quantity: 1, price: 10, discount: 0.1, tax: 0.7 } }
      - { data: { flag: N, status: O, shipped: 1998-09-03, quantity: 1, price: 10, discount: 0.1, tax: 0 } }
    expect:
      summary:
        - { flag: A, status: F, lines: 2, quantity: 25, price: 1255736.12, net: 1192525.9494, gross: 1263290.048208 }
        - { flag: N, status: O, lines: 1, quantity: 1, price: 10, net: 9, gross: 15.3 }
      forecast: [{ year: 1994, revenue: 63210.1706 }]
      total: [{ tax: 0.78, most: 0.70 }]
