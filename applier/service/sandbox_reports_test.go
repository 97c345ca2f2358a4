package service_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/applier/service/reports"
)

func TestASandboxComputesReportsAsItsDatabaseDoes(t *testing.T) {
	t.Parallel()
	type Licence struct {
		Plan  string `waltz:"key"`
		Seats int64
		Until time.Time
	}
	type Row struct {
		Half float64
		Pro  int64
	}
	onEachSystem(t, 1, func(t *testing.T, s site) {
		licences := service.NewTable[string, Licence]("licences")
		sold := service.Apply("sold", func(w *service.Writes, l Licence) { licences.Put(w, l.Plan, l) }, licences)
		valid := service.NewReport[Row]("valid_licences", reports.Select(`
			SELECT seats / 2 AS half, CASE WHEN plan LIKE 'pro%' THEN 1 ELSE 0 END AS pro FROM licences l WHERE l.until > CURRENT_TIMESTAMP`))
		box := service.NewSandbox(sold, valid.Event())
		box.Database = s.Database
		require.NoError(t, box.Given(Licence{"PRO", 1, box.Now.Add(time.Minute)}, Licence{"old", 8, box.Now.Add(-time.Minute)}))

		rows, err := valid.In(box, "WHERE pro < $1", 2)
		require.NoError(t, err)
		want := map[string]Row{"sqlite": {0, 1}, "postgresql": {0, 0}, "mariadb": {0.5, 0}}
		require.Equal(t, []Row{want[s.system]}, rows)
		if s.system != "sqlite" {
			require.Empty(t, s.sql("SELECT schema_name FROM information_schema.schemata WHERE schema_name LIKE '%sandbox%'"))
		}
	})
}
