package sinks

import (
	"context"
	"errors"
	"fmt"

	"github.com/waltz-log/waltz/internal/capture/pgsource"
)

// checkZone returns a check if new sessions of the source have another time zone than the sink has read. The
// comparison of rows can't notice that, because it runs in the sink's zone. The check is wrong only if a view
// depends on the zone.
func (v *sourceVerifier) checkZone(ctx context.Context) (checks []Verified, _ error) {
	err := v.bound.withSource(ctx, func(source *pgsource.Conn) error {
		state, err := source.Inspect(ctx, nil)
		if err != nil {
			return err
		}
		was, now := v.bound.binding.Database.TimeZone, state.Database.TimeZone
		if was == now {
			return nil
		}

		out := Verified{Check: "source time zone", Wrong: []string{}, Note: fmt.Sprintf("it has changed from %s to %s, which the sink notices at its next start", was, now)}
		err = v.checkSelectsIn(ctx, source, now)
		if mistakes, is := errors.AsType[Mistakes](err); is {
			for _, m := range mistakes {
				out.Wrong = append(out.Wrong, m.String())
			}
		} else if err != nil { // this user may only be allowed to read
			out.NotChecked = fmt.Sprintf("it is not known whether a view depends on it: %v", err)
		}
		checks = append(checks, out)
		return nil
	})
	return checks, err
}

// checkSelectsIn checks the SELECTs as a start would, if the source had some time zone.
func (v *sourceVerifier) checkSelectsIn(ctx context.Context, source *pgsource.Conn, zone string) error {
	changed := *v.bound.binding
	changed.Database.TimeZone = zone
	next, err := v.source.bound(&changed, v.sink.rules.Version)
	if err != nil {
		return err
	}
	return next.checkSelects(ctx, v.registry.DB, source)
}
