package dryrun

import (
	"math"
	"strings"

	"github.com/waltz-log/waltz/applier/internal/envelope"
	"github.com/waltz-log/waltz/internal/sql/sqlcatalog"
)

// ordinaryTextMax is short enough for any index, and for a text that SQL puts together from a few.
const ordinaryTextMax = 100

// OrdinaryFor returns the values that fit all of some columns.
func OrdinaryFor(all []sqlcatalog.Column) envelope.Ordinary {
	o := envelope.Ordinary{TextMax: ordinaryTextMax, NumberMax: math.MaxInt32, Unicode: true}
	for i := range all {
		c := &all[i]
		o.Unicode = o.Unicode && c.Unicode()
		o.Unsigned = o.Unsigned || strings.Contains(c.Type, "unsigned")
		if c.Length > 0 && !c.Enum {
			o.TextMax = min(o.TextMax, c.Length)
		}
		if c.Digits >= 0 && c.Digits < 10 {
			o.NumberMax = min(o.NumberMax, uint64(math.Pow10(c.Digits))-1)
		}
		switch c.Base {
		case "tinyint":
			if c.Type != "tinyint(1)" { // that is a BOOLEAN
				o.NumberMax = min(o.NumberMax, math.MaxInt8)
			}
		case "smallint", "mediumint":
			o.NumberMax = min(o.NumberMax, math.MaxInt16)
		case "uuid", "json", "jsonb", "date", "inet", "inet4", "inet6", "cidr":
			o.Picky = true
		}
		o.Picky = o.Picky || c.Enum
	}
	return o
}
