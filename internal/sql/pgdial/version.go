package pgdial

import "fmt"

// versionMin is the oldest supported release of PostgreSQL. Older ones get no fixes any more.
const versionMin = 14

// CheckVersion returns an error if the server is too old for a view or a log.
func (s Server) CheckVersion() error {
	version := s.Version / 10000
	if version >= versionMin {
		return nil
	}
	if s.CockroachDB {
		return fmt.Errorf("the server is CockroachDB, on which Waltz is untested, and it reports only the features of PostgreSQL %d: "+
			"use PostgreSQL %d or later", version, versionMin)
	}
	return fmt.Errorf("the server is PostgreSQL %d: want %d or later", version, versionMin)
}
