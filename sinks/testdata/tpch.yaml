# Three questions of the TPC-H benchmark, restated as materialized views. Where rows could tie, a key decides.
sink: tpch
target: postgres://127.0.0.1/tpch
source:
  record:
    gone: bool # the row is deleted
    customer: { type: record, null: true, of: { custkey: int64, segment: text(10) } }
    orders: { type: record, null: true, of: { orderkey: int64, custkey: int64, orderdate: date, shippriority: int32 } }
    lineitem: { type: record, null: true, of: { orderkey: int64, linenumber: int32, quantity: "decimal(12,2)", price: "decimal(12,2)", discount: "decimal(12,2)", tax: "decimal(12,2)", returnflag: text(1), linestatus: text(1), shipdate: date } }
views:
  - table: customer
    key: { custkey: d.customer.custkey }
    rules:
      - { when: has(d.customer) && d.gone, delete: true }
      - when: has(d.customer)
        set:
          segment: d.customer.segment
  - table: orders
    key: { orderkey: d.orders.orderkey }
    rules:
      - { when: has(d.orders) && d.gone, delete: true }
      - when: has(d.orders)
        set:
          custkey: d.orders.custkey
          orderdate: d.orders.orderdate
          shippriority: d.orders.shippriority
  - table: lineitem
    key: { orderkey: d.lineitem.orderkey, linenumber: d.lineitem.linenumber }
    rules:
      - { when: has(d.lineitem) && d.gone, delete: true }
      - when: has(d.lineitem)
        set:
          quantity: d.lineitem.quantity
          price: d.lineitem.price
          discount: d.lineitem.discount
          tax: d.lineitem.tax
          returnflag: d.lineitem.returnflag
          linestatus: d.lineitem.linestatus
          shipdate: d.lineitem.shipdate
derived:
  - view: q1 # what was shipped, by flag and status
    materialized: true
    sql: |
      SELECT returnflag, linestatus, sum(quantity) AS quantity, sum(price) AS base_price,
        sum(price * (1 - discount)) AS discounted, sum(price * (1 - discount) * (1 + tax)) AS charged,
        avg(quantity) AS average_quantity, avg(price) AS average_price, avg(discount) AS average_discount, count(*) AS items
      FROM lineitem
      WHERE shipdate <= date '1998-12-01' - interval '90 days'
      GROUP BY returnflag, linestatus
      ORDER BY returnflag, linestatus
  - view: q3 # the ten orders of a segment with the most revenue that was not yet shipped on one day
    materialized: true
    sql: |
      SELECT o.orderkey, sum(l.price * (1 - l.discount)) AS revenue, o.orderdate, o.shippriority
      FROM customer c, orders o, lineitem l
      WHERE o.custkey = c.custkey AND l.orderkey = o.orderkey
        AND c.segment = 'BUILDING' AND o.orderdate < date '1995-03-15' AND l.shipdate > date '1995-03-15'
      GROUP BY o.orderkey, o.orderdate, o.shippriority
      ORDER BY revenue DESC, o.orderdate, o.orderkey
      LIMIT 10
  - view: q6 # what some discounts have cost in a year
    materialized: true
    sql: |
      SELECT sum(price * discount) AS revenue
      FROM lineitem
      WHERE shipdate >= date '1994-01-01' AND shipdate < date '1994-01-01' + interval '1 year'
        AND discount BETWEEN 0.05 AND 0.07 AND quantity < 24
