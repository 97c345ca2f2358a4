package rowtype

import (
	"reflect"

	"github.com/waltz-log/waltz/internal/base/shape"
	"github.com/waltz-log/waltz/internal/sql/schema"
)

// withoutLocalZone returns a codec for text or JSON that does not depend on the process's time zone.
func withoutLocalZone(c codec, of reflect.Type) codec {
	zones := shape.ZonesOf(of, true)
	if zones == nil {
		return c
	}
	inner := c
	c.get = func(v reflect.Value, t *schema.Type) (schema.Value, error) {
		return inner.get(zones.InUTC(v), t)
	}
	c.set = func(v reflect.Value, to schema.Value, t *schema.Type) error {
		err := inner.set(v, to, t)
		v.Set(zones.Decoded(v, []byte(to.Text)))
		return err
	}
	return c
}
