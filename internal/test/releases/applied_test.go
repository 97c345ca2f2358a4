package releases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier"
	"github.com/waltz-log/waltz/internal/test/dbtest"
	"github.com/waltz-log/waltz/waltz"
)

// tipped is the kind paid in a release with more fields.
var tipped = waltz.NewKind[struct {
	entry
	Tip    int `json:"tip"`
	Unused int `json:"unused"`
}]("paid")

// outputOfStart returns the warnings of a release's Open.
func (s *site) outputOfStart(o applier.Options, handlers ...handler) string {
	s.t.Helper()
	in, err := s.open(o, handlers...)
	require.NoError(s.t, err)
	in.stop()
	return in.output.String()
}

func TestAReleaseWithoutAnAppliedFieldWarns(t *testing.T) {
	onSystems(t, dbtest.Systems(), func(t *testing.T, system string) {
		s := newSite(t, newDatabase(t, system))
		s.put(paid, 1)
		last := s.putJSON(paid, `{"amount":2,"tip":7}`)
		s.start(options(), on(tipped)).reaches(last).stop()

		output := s.outputOfStart(options(), on(paid))

		require.Regexp(t, `could not rebuild.*the field \\"tip\\" of the kind \\"paid`, output)
		require.NotContains(t, output, "unused")
		require.Empty(t, s.outputOfStart(options(), on(paid).ignoring("tip")))
		require.Empty(t, s.outputOfStart(options(), on(tipped)))
	})
}

func TestAReleaseWithoutAnAppliedKindWarns(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	o := applier.Options{}
	s.start(o, on(paid), on(refunded)).reaches(s.put(paid, 1)).stop()
	require.Empty(t, s.outputOfStart(o, on(paid)), "no refund was applied")

	require.Regexp(t, `could not rebuild.*the kind \\"paid`, s.outputOfStart(o, on(refunded)))

	o.Ignore = []string{"paid"}
	require.Empty(t, s.outputOfStart(o, on(refunded)))
}

func TestAViewWithoutARecordOfFieldsAssumesThoseOfItsRelease(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	s.start(options(), on(tipped)).reaches(s.putJSON(paid, `{"amount":2,"tip":7}`)).stop()
	s.exec(`DELETE FROM waltz_view_kinds WHERE fact <> 'handled'`) // an earlier release of Waltz has kept no more

	require.Empty(t, s.outputOfStart(options(), on(tipped)))
	require.Regexp(t, `could not rebuild.*tip`, s.outputOfStart(options(), on(paid)))
}

func TestALateHandlerIsRefusedAfterThousandsOfSkippedKinds(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	for header := range 2000 {
		s.append(waltz.Transaction{Header: waltz.Header(1000 + header)})
	}
	last := s.put(refunded, 1)
	s.start(options(), on(paid)).reaches(last).stop()

	_, err := s.open(options(), on(paid), on(refunded))

	require.ErrorIs(t, err, applier.ErrLateHandler)
	require.ErrorContains(t, err, fmt.Sprint("0:", last))
	require.Empty(t, s.outputOfStart(options(), on(paid), on(waltz.NewKind[entry]("new"))))
	require.Empty(t, s.outputOfStart(options(), on(paid), on(refunded).fromNowOn()))
}

func TestAnUnknownFieldWaitsAfterHundredsOfIgnoredOnes(t *testing.T) {
	t.Parallel()
	s := newSite(t, newSQLite(t))
	var ignored []string
	for i := range 300 {
		ignored = append(ignored, fmt.Sprint("k", i))
	}
	many := `{"amount":1,"` + strings.Join(ignored, `":1,"`) + `":1`
	s.putJSON(paid, many+`}`)
	id := s.putJSON(paid, many+`,"discount":30}`)

	in := s.start(options(), on(paid).ignoring(ignored...))

	require.Contains(t, in.waitsBefore(id), `"discount"`)
}
