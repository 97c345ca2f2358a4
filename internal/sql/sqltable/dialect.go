package sqltable

import "github.com/waltz-log/waltz/internal/sql/sqldialect"

// Dialect is a kind of database.
type Dialect = sqldialect.Dialect

// The dialects. MySQL is for MariaDB, too.
const (
	SQLite     = sqldialect.SQLite
	PostgreSQL = sqldialect.PostgreSQL
	MySQL      = sqldialect.MySQL
)
