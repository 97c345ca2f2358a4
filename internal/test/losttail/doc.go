// Package losttail tests services and views through one failover that loses the tail of a log in PostgreSQL.
package losttail
