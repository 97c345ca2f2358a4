package postgres

import (
	"fmt"
	"slices"
	"strings"
)

// limit is a setting of the server that limits a time, in milliseconds.
type limit struct {
	name, value string
	version     int // first version of the server that has it
}

type limits []limit

// takeLimits removes the limits from the parameters that a connection sends at its
// start, because poolers refuse unknown parameters. Limits that are not given have
// defaults.
func takeLimits(parameters map[string]string) limits {
	l := limits{
		{"statement_timeout", "60000", versionMin},
		{"lock_timeout", "10000", versionMin},
		{"idle_in_transaction_session_timeout", "10000", versionMin},
		{"transaction_timeout", "300000", 170000},
	}
	for i := range l {
		if own, has := parameters[l[i].name]; has {
			l[i].value = own
			delete(parameters, l[i].name)
		}
	}
	return l
}

// of returns the limits that a server of this version has.
func (l limits) of(version int) limits {
	return slices.DeleteFunc(slices.Clone(l), func(x limit) bool { return x.version > version })
}

// put sets the limits for a whole connection, in the parameters that it sends at its start.
func (l limits) put(parameters map[string]string) {
	for _, x := range l {
		parameters[x.name] = x.value
	}
}

// local returns a statement that sets the limits for one SQL transaction.
func (l limits) local() string {
	var set []string
	for _, x := range l {
		set = append(set, fmt.Sprintf("set_config('%s', '%s', true)", x.name, strings.ReplaceAll(x.value, "'", "''")))
	}
	return "SELECT " + strings.Join(set, ", ")
}
