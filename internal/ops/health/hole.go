package health

import (
	"fmt"

	"github.com/waltz-log/waltz/internal/text/runbook"
)

// addHolesAhead adds that a view needs transactions whose loss was accepted.
func (v *View) addHolesAhead(logFlags string) {
	text := fmt.Sprintf("It needs %s, which the log has lost. Only a copy of its database that has them is complete. ", v.fit.Holes)
	if v.kind == "service" { // a service that has crossed a hole can't decide
		v.addWith(runbook.ArchiveDamaged, Bad, text+"Put back one that passes this check:", "waltz view check --db COPY "+logFlags)
		return
	}
	text += "If there is none, this lets it continue without them. It is then incomplete for good, and serves no decisions:"
	v.addWith(runbook.ArchiveDamaged, Bad, text, "waltz view cross "+v.flags+" "+logFlags)
}

// addHolesCrossed adds the holes that an operator has let a view cross. Only a service can't do its job then.
func (v *View) addHolesCrossed() {
	if v.Holes == 0 {
		return
	}
	text := fmt.Sprintf("It is incomplete for good, and serves no decisions: an operator has let it cross %s in the log.", counted(v.Holes, "hole"))
	if v.kind != "service" {
		v.notice("", text)
		return
	}
	v.addWith(runbook.ArchiveDamaged, Bad, text+" Put back a copy of its database that has what this lists:", "waltz dead list "+v.flags)
}
