package failover

import (
	"flag"
	"math/rand/v2"
	"testing"

	"github.com/waltz-log/waltz/internal/test/testrun"
)

var (
	seedFlag       = flag.Uint64("seed", 0, "seed of the faults and the bookings")
	promotionsFlag = flag.Int("promotions", testrun.Size(4, 20, 100), "number of promotions of the log's database")
)

func TestNoSeatIsSoldTwiceWithTheLogInPostgreSQL(t *testing.T) {
	testrun.Long(t)
	testrun.Also(testrun.OnPostgreSQL)
	t.Logf("seed %d", *seedFlag)
	d := newSeatsDrill(t, *seedFlag)
	defer d.report(t)
	between := []instanceFault{{killed, true}, {frozen, true}, {stopped, true}, {killed, false}, {frozen, false}}
	promotions := planPromotions(*seedFlag, *promotionsFlag)
	for i, promotion := range promotions {
		if i == len(promotions)/2 {
			deployBehindPgBouncer(t, d)
		}
		if turn := i % (2 * len(between)); turn < len(between) {
			between[turn].run(t, d)
		}
		promotion.run(t, d)
		if i >= len(promotions)/2 {
			d.counts["promotions, behind PgBouncer"]++
		}
	}
	moveToCluster(t, d)
}

// planPromotions returns promotions of which every second one is synchronous. Each ten have every
// fate with both kinds of replication. The seed 0 puts four chosen ones first, for the short form.
func planPromotions(seed uint64, n int) (plan []logPromotion) {
	nothing := instanceFault{unharmed, true}
	if seed == 0 {
		plan = []logPromotion{
			{true, lives, nothing},
			{false, dies, instanceFault{frozen, true}},
			{true, dies, nothing},
			{false, lives, nothing},
		}
	}
	rng := rand.New(rand.NewPCG(seed, 1))
	fates := []fate{dies, diesEarly, diesLast, lives, hangs}
	across := []instanceFault{nothing, nothing, nothing, nothing, {frozen, true}, {frozen, false}, {killed, true}, {killed, false}}
	for len(plan) < n {
		for _, i := range rng.Perm(len(fates)) {
			for _, synchronous := range []bool{true, false} {
				plan = append(plan, logPromotion{synchronous, fates[i], across[rng.IntN(len(across))]})
			}
		}
	}
	return plan[:n]
}
