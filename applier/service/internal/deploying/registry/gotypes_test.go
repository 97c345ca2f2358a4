package registry

import (
	"errors"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service/internal/deploying/findings"
	"github.com/waltz-log/waltz/waltz"
)

// history is the stored metadata of a service whose one kind has the field Amount.
type history struct {
	t    *testing.T
	text string
}

func programWith(goType string) *Program {
	k := &Declared{Header: 1, Name: "paid", GoType: "struct", Fields: []Field{{"Amount", "number", goType}}, Ignores: func(string) bool { return false }}
	return &Program{Version: 1, Kinds: []*Declared{k}}
}

// start starts a program on a log in which a search finds found.
func (h *history) start(goType string, found *Undecodable) (searched bool, warnings []findings.Finding, _ error) {
	r, err := Parse(h.text)
	require.NoError(h.t, err)
	warnings, err = r.Admit(programWith(goType), Start{Applied: h.text != "", Undecodable: func(waltz.Header) *Undecodable {
		searched = true
		return found
	}})
	if err == nil {
		h.text = r.String()
	}
	return searched, warnings, err
}

func (h *history) searches(goType string) bool {
	searched, _, err := h.start(goType, nil)
	require.NoError(h.t, err)
	return searched
}

func (h *history) apply(goType string) {
	r, err := Parse(h.text)
	require.NoError(h.t, err)
	p := &Passage{Record: r, Program: programWith(goType)}
	require.NoError(h.t, p.Pass(&Seen{Header: 1, Own: waltz.None, Has: func(int) bool { return true }}))
	if p.Changed {
		h.text = r.String()
	}
}

// forget does what an older release does when it stores the metadata.
func (h *history) forget() {
	h.text = regexp.MustCompile(`,"go_types":\[.*?\]`).ReplaceAllString(h.text, "")
}

func TestTheLogIsSearchedOnlyInDoubt(t *testing.T) {
	h := &history{t: t}
	require.False(t, h.searches("int32"))
	h.apply("int32")
	require.False(t, h.searches("int32"))
	require.False(t, h.searches("int64"))
	require.False(t, h.searches("int32"), "the wider type has applied nothing")
	h.apply("int64")
	require.True(t, h.searches("int32"))
	require.False(t, h.searches("int32"), "the result is kept")
	h.apply("int64")
	require.True(t, h.searches("int32"), "the wider type is still running")

	h.forget()
	h.apply("int32")
	require.True(t, h.searches("int32"), "a batch says nothing about earlier ones")
	require.False(t, h.searches("int32"))
}

func TestWhatIsUndecodableRefusesOrWarns(t *testing.T) {
	h := &history{t: t}
	h.searches("float64")
	h.apply("float64")
	foreign := &Undecodable{Err: errors.New("transaction 7")}
	_, _, err := h.start("int64", foreign)
	require.ErrorContains(t, err, "transaction 7")

	h.forget()
	_, _, err = h.start("int64", &Undecodable{Err: foreign.Err, Own: true})
	require.ErrorContains(t, err, "transaction 7")
	_, warnings, err := h.start("int64", foreign)
	require.NoError(t, err)
	require.Len(t, warnings, 1)
}
