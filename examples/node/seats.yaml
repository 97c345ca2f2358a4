# The tables on which seats.mjs decides, and the report on its page.
sink: theatre
target: ${env:REPORTS_DB:-sqlite:///var/tmp/theatre.db}
source:
  kinds:  # every kind that takes the lock of a seat must be here
    booked: { Seat: text, Customer: int64 }
    opened: { Row: text, Name: text, Seats: int32, Price: int32 }
errors: dead_letter  # the page stays up, and decisions are refused until an operator has acted
views:
  - table: booking
    kind: booked
    key: { seat: d.Seat }
    set: { customer: d.Customer, transaction_id: tx.id }
    insert_only: true
  - table: seat_row
    kind: opened
    key: { label: d.Row }
    set: { name: d.Name }
    set_once: { seats: d.Seats, price: d.Price }
derived:
  - view: takings
    materialized: true
    sql: |
      SELECT r.label, r.name, r.seats, r.price, count(b.seat) AS sold, count(b.seat) * r.price AS revenue
      FROM seat_row r
      LEFT JOIN (SELECT seat, rtrim(seat, '0123456789') AS label FROM booking) b ON b.label = r.label
      GROUP BY r.label, r.name, r.seats, r.price
      ORDER BY r.label
tests:
  - name: a row earns its price for each booking, and only its name can change
    given:
      - { kind: opened, data: { Row: A, Name: Front, Seats: 12, Price: 60 } }
      - { kind: opened, data: { Row: B, Name: Balcony, Seats: 8, Price: 25 } }
      - { kind: booked, data: { Seat: A1, Customer: 17 } }
      - { kind: booked, data: { Seat: A12, Customer: 18 } }
      - { kind: opened, data: { Row: A, Name: Stalls, Seats: 1, Price: 1 } }
    expect:
      takings:
        - { label: A, name: Stalls, seats: 12, sold: 2, revenue: 120 }
        - { label: B, name: Balcony, seats: 8, sold: 0, revenue: 0 }
