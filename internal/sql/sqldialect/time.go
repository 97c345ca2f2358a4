package sqldialect

import "fmt"

// Milliseconds returns an expression for the milliseconds of a time since 1970.
func (d Dialect) Milliseconds(at string) string {
	return fmt.Sprintf([...]string{
		PostgreSQL: "CAST(extract(epoch FROM %s) * 1000 AS bigint)",
		MySQL:      "TIMESTAMPDIFF(MICROSECOND, '1970-01-01 00:00:00', %s) DIV 1000",
		SQLite:     "CAST(round((julianday(%s) - 2440587.5) * 86400000) AS INTEGER)",
	}[d], at)
}

// Now returns an expression for the database's time, in milliseconds since 1970.
func (d Dialect) Now() string {
	return d.Milliseconds([...]string{PostgreSQL: "clock_timestamp()", MySQL: "UTC_TIMESTAMP(3)", SQLite: "'now'"}[d])
}
