package registry

import (
	"slices"
	"strings"
	"time"
)

// ZoneName describes a time zone by its offsets in January and in July, such as +01:00/+02:00.
func ZoneName(zone *time.Location) string {
	offset := func(month time.Month) string { return time.Date(2025, month, 1, 0, 0, 0, 0, zone).Format("-07:00") }
	return offset(time.January) + "/" + offset(time.July)
}

// zonesMax limits the time zones that are recorded.
const zonesMax = 16

// zone warns the first instance in another time zone. Waltz gives no local time to the application,
// but can't see whether its functions make one.
func (a *admission) zone() {
	zone := a.program.Zone
	if zone == "" || slices.Contains(a.Zones, zone) || len(a.Zones) >= zonesMax {
		return
	}
	if len(a.Zones) > 0 {
		a.object(false, "this instance has the time zone %s, and earlier ones had %s: if a function of Apply or On takes the date, the weekday or the text of a local time, such as one from time.Unix, instances write different rows: call UTC or In on that time, or set TZ alike for all instances", zone, strings.Join(a.Zones, ", "))
	}
	a.Zones = append(a.Zones, zone)
}
