package gateway_test

import (
	"fmt"
	"net/http"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/internal/gateway"
	"github.com/waltz-log/waltz/waltz/waltztest"
)

// unstamped removes the stamps, which are random, from an answer.
func unstamped(body string) string {
	return regexp.MustCompile(`,"stamp":"\d+"|,"stamps":\[.*?\]`).ReplaceAllString(body, "")
}

func TestStampsComeWithMarksAndGuardAppends(t *testing.T) {
	t.Parallel()
	a := serve(t, waltztest.New(t, 1).Client(), gateway.Options{})
	stamp := a.post(`{"data":1}`).text("stamp")
	require.NotEmpty(t, stamp)
	require.Equal(t, stamp, a.get("/v1/partitions/0").text("stamp"))
	require.Equal(t, stamp, a.get(transactions).text("stamp"))
	require.Equal(t, fmt.Sprintf("[%q]", stamp), a.get("/v1/partitions").field("stamps"))
	require.Contains(t, a.follow("").until("mark").data, stamp)

	with := func(stamp string) string { return fmt.Sprintf(`{"high_water_mark":0,"stamp":%q}`, stamp) }
	for _, good := range []string{stamp, "1-" + stamp, "0", "-1-0"} {
		a.commit(with(good))
	}
	a.refused(a.post(with(stamp+"0")), http.StatusConflict, "diverged", "saw transaction 0")
	a.refused(a.post(with("2-"+stamp+"0")), http.StatusConflict, "diverged", "saw transaction 2")
	for _, bad := range []string{"", "x", "-1", "1-", "1--2"} {
		a.refused(a.post(with(bad)), http.StatusBadRequest, "invalid", "want the stamp")
	}
	a.refused(a.post(`{"stamp":"1"}`), http.StatusBadRequest, "invalid", "needs high_water_mark")

	for _, mode := range []string{"read", "write", "append"} {
		body := fmt.Sprintf(`{%q:["%[1]s:1"],"high_water_mark":0`, mode)
		a.refused(a.post(body+"}"), http.StatusBadRequest, "invalid", "give the stamp that came with high_water_mark 0")
		a.commit(fmt.Sprintf(`%s,"stamp":%q}`, body, stamp))
	}
}
