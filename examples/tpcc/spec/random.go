package spec

import "math/rand/v2"

// Scale is the size of the population.
type Scale struct {
	Warehouses int32
	Items      int32
	Customers  int32 // in each district, and as many orders; at least 3
}

// FullScale returns the specification's population for a number of warehouses.
func FullScale(warehouses int32) Scale {
	return Scale{Warehouses: warehouses, Items: 100_000, Customers: 3000}
}

// LastNames is the number of different last names in a district: 1,000 at full scale.
func (s Scale) LastNames() int32 { return s.Customers / 3 }

// delivered is the number of a district's orders that begin as delivered: 2,100 at full scale.
func (s Scale) delivered() int32 { return s.Customers * 7 / 10 }

// The constants C of NURand. The two for last names must differ by 65 to 119, but not by 96 or 112
// (clause 2.1.6.1).
const (
	cLastNameLoad = 86
	cLastNameRun  = 173
	cCustomer     = 641
	cItem         = 3011
)

// random draws the values of clauses 2.1.6 and 4.3.2.
type random struct{ *rand.Rand }

func newRandom(seed, stream uint64) random { return random{rand.New(rand.NewPCG(seed, stream))} }

// between includes both bounds.
func (r random) between(low, high int32) int32 { return low + r.Int32N(high-low+1) }

func (r random) percent(p int) bool { return r.IntN(100) < p }

// nonUniform is NURand.
func (r random) nonUniform(a, c, low, high int32) int32 {
	return ((r.between(0, a)|r.between(low, high))+c)%(high-low+1) + low
}

func (r random) pick(alphabet string, length int32) string {
	s := make([]byte, length)
	for i := range s {
		s[i] = alphabet[r.IntN(len(alphabet))]
	}
	return string(s)
}

func (r random) text(shortest, longest int32) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	return r.pick(alphabet, r.between(shortest, longest))
}

func (r random) digits(length int32) string { return r.pick("0123456789", length) }

func (r random) address() Address {
	return Address{r.text(10, 20), r.text(10, 20), r.text(10, 20), r.text(2, 2), r.digits(4) + "11111"}
}

// Original marks a brand, if the data of both an item and its stock contain it.
const Original = "ORIGINAL"

// itemData contains Original in one case of ten.
func (r random) itemData() string {
	s := r.text(26, 50)
	if !r.percent(10) {
		return s
	}
	at := r.IntN(len(s) - len(Original) + 1)
	return s[:at] + Original + s[at+len(Original):]
}

// LastName has a syllable for each of the three digits of n.
func LastName(n int32) string {
	syllables := [10]string{"BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"}
	return syllables[n/100] + syllables[n/10%10] + syllables[n%10]
}
