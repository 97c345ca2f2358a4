package main_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file has what the callers do. They expect nothing, because the judge does that afterwards.
// The scenes have accounts of their own, so each outcome in mustOccur occurs at any speed and in any order.

var mustOccur = [][]any{
	{opOpen, done},
	{opOpen, repeated},
	{opOpen, accountExists},
	{opClose, done},
	{opClose, repeated},
	{opClose, notEmpty},
	{opClose, noSuchAccount},
	{opTransfer, done},
	{opTransfer, repeated},
	{opTransfer, keyReused},
	{opTransfer, insufficient},
	{opTransfer, noSuchAccount},
	{opTransfer, accountClosed},
	{opTransfer, otherCurrency},
	{opEntry, done},
	{opEntry, repeated},
	{opEntry, keyReused},
	{opEntry, insufficient},
	{opEntry, unbalanced},
	{opEntry, badRequest},
	{opReverse, done},
	{opReverse, repeated},
	{opReverse, alreadyReversed},
	{opReverse, irreversible},
	{opReverse, insufficient},
	{opHold, done},
	{opHold, repeated},
	{opHold, insufficient},
	{opHold, badExpiry},
	{opHold, tooManyHolds},
	{opCapture, "of all:", true},
	{opCapture, "of all:", false},
	{opCapture, "of an expired hold"},
	{opCapture, repeated},
	{opCapture, aboveHold},
	{opCapture, noSuchHold},
	{opCapture, accountClosed},
	{opRelease, done},
	{opRelease, repeated},
	{opRelease, noSuchHold},
	{opMalformed, badRequest},
	{opMalformed, tooLarge},
	{opMalformed, notJSON},
	{"TRANSFER"},
	{"TRANSFER_IN"},
	{"TRANSFER_REFUSED"},
	{"TRANSFER_RETURNED"},
	{getBalance, done},
	{getBalance, notFound},
	{getStatement, done},
	{getTransfer, done},
	{"repeat after an unknown outcome"},
}

var (
	sharedCurrencies = [...]string{"JPY", "CZK", "KWD"}
	sharedTerms      = [...]terms{{Unlimited: true}, {Deposit: 1000}, {Overdraft: 700}}

	dates = []string{"", "", "", "0001-01-01", "1969-12-31", "2024-02-28", "2024-02-29", "2024-03-01", "9999-12-31"}
	memos = []string{
		"rent", "Příliš žluťoučký kůň", "Оплата счёта", "家賃の支払い", "إيجار الشقة", "किराया", "👩‍👩‍👧 🧾", "e\u0301 is not é",
		`'; -- "\ %_ <b>&`, "two\nlines\t ", strings.Repeat("𠮷", 500-tokenLength),
	}
)

const tokenLength = 16

// caller sends one request at a time, or lets several race.
type caller struct {
	*drill
	*rand.Rand
}

func pick[T any](c caller, from []T) T { return from[c.IntN(len(from))] }

func (c caller) token() string { return fmt.Sprintf("%016x", c.Uint64()) }

// note returns one whose type or memo is unique.
func (c caller) note() note {
	if c.IntN(4) == 0 {
		return note{Type: "T " + c.token(), BookedOn: pick(c, dates)}
	}
	return note{BookedOn: pick(c, dates), Memo: c.token() + pick(c, memos)}
}

func (c caller) number() int64 { return 1 + c.Int64N(accountMax-1) }

func (c caller) do(r request) *call { return c.send(c.IntN(2), r) }

// race sends requests at once, to both instances.
func (c caller) race(requests ...request) {
	c.Shuffle(len(requests), func(i, j int) { requests[i], requests[j] = requests[j], requests[i] })
	var racers sync.WaitGroup
	for i, r := range requests {
		racers.Go(func() { c.send(i%2, r) })
	}
	racers.Wait()
}

func (c caller) transfer(from, to, amount int64) request {
	return request{op: opTransfer, key: "klíč " + c.token(), note: c.note(), payment: payment{from, to, amount}}
}

func (c caller) entry(legs ...leg) request {
	return request{op: opEntry, key: c.token(), note: c.note(), Legs: legs}
}

func (c caller) hold(from, to, amount int64, lasting time.Duration) request {
	expiry := time.Now().Add(lasting).In(time.FixedZone("", 9*60*60))
	return request{op: opHold, key: c.token(), note: c.note(), payment: payment{from, to, amount}, ExpiresAt: expiry}
}

func (c caller) capture(h hold, amount int64) request {
	r := c.release(h)
	r.op, r.note, r.Amount = opCapture, c.note(), amount
	return r
}

// release names an unknown hold if the ledger has refused the scene's. So the scene continues, and the judge finds the cause.
func (c caller) release(h hold) request {
	return request{op: opRelease, key: c.token(), account: cmp.Or(h.From, accountMax), hold: cmp.Or(h.ID, "00000000-0000-4000-8000-000000000001")}
}

func (c caller) reversal(of position) request {
	return request{op: opReverse, key: c.token(), entry: of, note: c.note()}
}

func closing(number int64) request { return request{op: opClose, account: number} }

// twice sends a request and its repeat.
func (c caller) twice(r request) *call {
	c.do(r)
	return c.do(r)
}

// party is a new account, with shared accounts that have no limit: near ones in its partition, and far ones in another.
type party struct {
	id              int64
	opening         request
	partition       int
	near, far       int64 // in its currency
	nearOdd, farOdd int64 // in another currency
}

func (c caller) open(t terms) party {
	currency := c.IntN(len(sharedCurrencies))
	odd := (currency + 1) % len(sharedCurrencies)
	t.Currency = sharedCurrencies[currency]
	opening := request{op: opOpen, account: c.number(), terms: t}
	p := c.do(opening).got.Partition
	near, far := c.shared[p], c.shared[(p+1)%partitions]
	return party{opening.account, opening, p, near[currency][0], far[currency][0], near[odd][0], far[odd][0]}
}

// openShared opens accounts until each partition has one for each of the shared currencies and terms.
func (d *drill) openShared(seed uint64) {
	d.inParallel(len(sharedCurrencies)*len(sharedTerms), seed, func(c caller, job int) {
		currency, kind := job/len(sharedTerms), job%len(sharedTerms)
		t := sharedTerms[kind]
		t.Currency = sharedCurrencies[currency]
		for found := 0; found < partitions && c.ctx.Err() == nil; {
			opened := c.do(request{op: opOpen, account: c.number(), terms: t}).got
			if slot := &c.shared[opened.Partition][currency][kind]; *slot == 0 {
				*slot = opened.Account
				found++
			}
		}
	})
}

// deck returns the scenes of a round.
func deck() []func(caller) {
	scenes := []func(caller){
		caller.raceToOpen, caller.raceToClose, caller.raceForKeys, caller.raceForReversals, caller.endHolds, caller.expireHolds,
		caller.closeAccounts, caller.reachTheLimits, caller.makeMistakes,
	}
	often := []func(caller){caller.raceForMoney, caller.raceForAHold, caller.mingle, caller.mingle}
	return append(scenes, slices.Repeat(often, 6)...)
}

func (c caller) raceForMoney() {
	overdraft := c.Int64N(2) * 40
	a := c.open(terms{Deposit: 100 - overdraft, Overdraft: overdraft})
	c.do(c.hold(a.id, a.near, 101, day))
	rivals := []request{
		c.transfer(a.id, a.near, 60), c.transfer(a.id, a.far, 60), c.hold(a.id, a.near, 60, day), c.entry(leg{a.near, 60}, leg{a.id, -60}),
	}
	first := c.IntN(len(rivals))
	c.race(append(rivals[first:], c.transfer(a.id, a.near, 41))...)
}

func (c caller) raceForAHold() {
	a := c.open(terms{Deposit: 200})
	h := c.do(c.hold(a.id, pick(c, []int64{a.near, a.far}), 80, day)).got.Hold
	c.race(c.capture(h, 80), c.capture(h, 30), c.release(h), c.transfer(a.id, a.near, 150))
}

func (c caller) raceForTheLastHold() {
	a := c.open(terms{Deposit: 1000})
	at := c.IntN(2)
	for range holdsMax - 2 {
		c.send(at, c.hold(a.id, a.near, 1, day))
	}
	c.race(c.hold(a.id, a.near, 1, day), c.hold(a.id, a.near, 1, day), c.hold(a.id, a.far, 1, day), c.hold(a.id, a.far, 1, day))
}

func (c caller) raceForReversals() {
	a := c.open(terms{})
	paid := c.do(c.transfer(a.near, a.id, 50)).position()
	c.do(c.transfer(a.near, a.id, 100))
	c.race(c.reversal(paid), c.reversal(paid), c.reversal(paid))

	paid = c.do(c.entry(leg{a.id, 20}, leg{a.near, -20})).position()
	c.do(c.transfer(a.id, a.near, 101))
	reversal := c.reversal(paid)
	c.do(reversal)
	c.do(c.transfer(a.near, a.id, 1))
	c.do(c.reversal(c.twice(reversal).position()))
	c.do(c.reversal(c.do(c.transfer(a.near, a.far, 1)).position()))
	c.do(c.reversal(position{a.partition, 1 << 30}))

	paid = c.do(c.transfer(a.near, a.id, 50)).position()
	c.race(c.reversal(paid), c.transfer(a.id, a.far, 50))
}

func (c caller) raceToOpen() {
	for _, currency := range slices.Sorted(maps.Keys(scales)) {
		number := c.number()
		opening := request{op: opOpen, account: number, Currency: currency, Deposit: 5}
		c.race(opening, opening, request{op: opOpen, account: number, Deposit: 6}, request{op: getBalance, account: number})
	}
}

func (c caller) raceToClose() {
	a := c.open(terms{})
	c.race(closing(a.id), c.transfer(a.near, a.id, 5))
	a = c.open(terms{})
	c.race(closing(a.id), c.transfer(a.far, a.id, 5))
	a = c.open(terms{Overdraft: 10})
	c.race(closing(a.id), c.hold(a.id, a.near, 5, day), c.transfer(a.id, a.near, 5))
}

func (c caller) raceForKeys() {
	a := c.open(terms{Deposit: 100})
	transfer := c.transfer(a.id, pick(c, []int64{a.near, a.far}), 60)
	transfer.Type, transfer.Memo = "", c.token()
	c.race(transfer, transfer, transfer)
	c.do(transfer)

	spelled, capitals, elsewhere := transfer, c.transfer(a.id, a.near, 1), c.transfer(a.near, a.id, 1)
	spelled.Type, capitals.key, elsewhere.key = "TRANSFER", strings.ToUpper(transfer.key), transfer.key
	entry, rival := c.entry(leg{a.id, -1}, leg{a.near, 1}), c.entry(leg{a.near, -2}, leg{a.id, 2})
	entry.key, rival.key = transfer.key, transfer.key
	c.race(spelled, capitals, elsewhere, entry, rival)
	c.race(entry, rival)
}

func (c caller) endHolds() {
	a := c.open(terms{Deposit: 100})
	h := c.twice(c.hold(a.id, a.near, 80, day)).got.Hold
	c.race(c.transfer(a.id, a.near, 21), c.entry(leg{a.id, -21}, leg{a.near, 21}), c.capture(h, 81))
	c.look(a.id, a.partition)
	c.twice(c.capture(h, 30))
	c.race(c.capture(h, 50), c.release(h))

	c.twice(c.release(c.do(c.hold(a.id, a.far, 70, 365*day)).got.Hold))
	c.do(c.capture(c.do(c.hold(a.id, a.far, 70, day)).got.Hold, 70))
}

func (c caller) expireHolds() {
	a := c.open(terms{Deposit: 100})
	c.race(c.hold(a.id, a.near, 1, -time.Second), c.hold(a.id, a.near, 1, 367*day))

	// On a slow machine, a short hold expires before it is placed.
	placed := c.do(c.hold(a.id, a.near, 100, 50*time.Millisecond))
	for lasting := 100 * time.Millisecond; placed.outcome == badExpiry && lasting < callMax; lasting *= 2 {
		placed = c.do(c.hold(a.id, a.near, 100, lasting))
	}
	c.await(request{op: getBalance, account: a.id, atLeast: new(placed.position())}, func(r reply) bool { return len(r.Holds) == 0 })
	c.do(c.capture(placed.got.Hold, 100))
	c.do(c.transfer(a.id, a.near, 100))
	c.race(placed.request, closing(a.id))
}

func (c caller) closeAccounts() {
	a := c.open(terms{Deposit: 50})
	c.do(c.transfer(a.id, a.nearOdd, 50))
	sent := c.do(c.transfer(a.id, a.farOdd, 50)).position()
	c.do(closing(a.id))
	c.follow(sent)

	sent = c.do(c.transfer(a.id, a.far, 50)).position()
	h := c.do(c.hold(a.near, a.id, 5, day)).got.Hold
	c.do(closing(a.id))
	c.follow(sent)
	c.twice(closing(a.id))

	reopening := a.opening
	reopening.Deposit++
	c.race(a.opening, reopening, c.capture(h, 5), c.transfer(a.near, a.id, 1), c.transfer(a.far, a.id, 1), c.transfer(a.id, a.near, 1))
	c.do(c.release(h))
}

func (c caller) reachTheLimits() {
	a := c.open(terms{Deposit: amountMax, Overdraft: amountMax})
	h := c.do(c.hold(a.id, a.far, amountMax, day)).got.Hold
	c.do(c.entry(leg{a.id, -amountMax}, leg{a.near, amountMax}))
	c.race(c.capture(h, amountMax), c.transfer(a.id, a.near, 1))
	c.do(request{op: opOpen, account: accountMax, Deposit: amountMax})
	c.do(c.transfer(a.near, accountMax, amountMax))
}

func (c caller) makeMistakes() {
	a, nobody := c.open(terms{Deposit: 100}), c.number()
	c.race(
		c.transfer(nobody, a.id, 1), c.transfer(a.id, nobody, 1), c.transfer(a.far, nobody, 1), closing(nobody),
		request{op: getBalance, account: nobody}, c.entry(leg{a.id, -1}, leg{nobody, 1}),
		c.entry(leg{a.id, -1}, leg{a.nearOdd, 1}), c.entry(leg{a.id, -1}, leg{a.far, 1}),
	)

	used := c.do(c.transfer(a.id, a.near, 1))
	transfer := func(rest string) string { return fmt.Sprintf(`{"from":%d,"to":%d,%s}`, a.id, a.near, rest) }
	const transfers, entries = "POST /v1/transfers", "POST /v1/entries"
	opening := fmt.Sprint("PUT /v1/accounts/", nobody)
	for _, f := range []flaw{
		{route: transfers, body: transfer(`"amount_minor":0`)},
		{route: transfers, body: transfer(`"amount_minor":-1`)},
		{route: transfers, body: transfer(`"amount_minor":1.5`)},
		{route: transfers, body: transfer(`"amount_minor":1000000000001`)},
		{route: transfers, body: transfer(`"amount_minor":1,"fee":1`)},
		{route: transfers, body: transfer(`"amount_minor":1,"booked_on":"2023-02-29"`)},
		{route: transfers, body: transfer(`"amount_minor":1,"type":"žold"`)},
		{route: transfers, body: transfer(`"amount_minor":1,"memo":"\u0000"`)},
		{route: transfers, body: transfer(`"amount_minor":1,"memo":"` + strings.Repeat("x", 501) + `"`)},
		{route: transfers, body: transfer(`"amount_minor":1,"memo":"` + strings.Repeat("x", 16<<10) + `"`), want: tooLarge},
		{route: transfers, body: transfer(`"amount_minor":1`), mediaType: "text/plain", want: notJSON},
		{route: transfers, body: asJSON(payment{a.id, a.id, 1})},
		{route: transfers, body: `{"from":`},
		{route: "POST /v1/holds", body: transfer(`"amount_minor":1`)},
		{route: entries, body: asJSON(c.entry(leg{a.id, 1}))},
		{route: entries, body: asJSON(c.entry(leg{a.id, 1}, leg{a.id, -1}))},
		{route: entries, body: asJSON(c.entry(leg{a.id, 0}, leg{a.near, 0}))},
		{route: entries, body: asJSON(c.entry(leg{a.id, 1}, leg{int64(-2*a.partition - 1), -1}))},
		{route: opening, body: `{"currency":"XXX"}`},
		{route: opening, body: `{"deposit_minor":1000000000001}`},
		{route: opening, body: `{"unlimited":true,"overdraft_minor":1}`},
		{route: fmt.Sprint("PUT /v1/accounts/", int64(accountMax+1)), body: `{}`},
		{route: fmt.Sprintf("GET /v1/accounts/%d/statement?limit=1001", a.id)},
	} {
		if f.want == "" {
			f.want = badRequest
		}
		c.do(request{op: opMalformed, key: used.key, flaw: &f})
	}
}

// mingle makes random requests about the shared accounts, and about the recent requests of all callers who do that.
func (c caller) mingle() {
	for range 10 {
		p, currency := c.IntN(partitions), c.IntN(len(sharedCurrencies))
		from := pick(c, c.shared[p][currency][:])
		if c.IntN(8) == 0 {
			currency = c.IntN(len(sharedCurrencies))
		}
		to := pick(c, slices.DeleteFunc(slices.Clone(c.shared[c.IntN(partitions)][currency][:]), func(n int64) bool { return n == from }))
		amount, choice, age := 1+c.Int64N(800), c.IntN(12), c.IntN(4)

		r := c.transfer(from, to, amount)
		switch earlier := c.recent(age, opTransfer, opEntry, opCapture, opReverse); {
		case choice < 2:
			r = c.entry(c.legs(p)...)
		case choice < 4:
			r = c.hold(from, to, amount, pick(c, []time.Duration{20 * time.Millisecond, 200 * time.Millisecond, time.Minute}))
		case choice < 6 && c.recent(age, opHold) != nil:
			h := c.recent(age, opHold).got.Hold
			r = pick(c, []request{c.capture(h, h.Amount), c.capture(h, amount), c.release(h)})
		case choice == 6 && earlier != nil:
			r = c.reversal(earlier.position())
		case choice == 7 && earlier != nil:
			r = earlier.request
			r.note = pick(c, []note{r.note, c.note()})
		case choice == 8:
			c.look(from, p)
		}
		c.remember(c.do(r))
	}
}

// legs returns two or three for each of some currencies, which add up to zero.
func (c caller) legs(partition int) (legs []leg) {
	for _, currency := range c.Perm(len(sharedCurrencies))[c.IntN(len(sharedCurrencies)):] {
		accounts, order := c.shared[partition][currency], c.Perm(len(sharedTerms))
		var sum int64
		for _, i := range order[1+c.IntN(2):] {
			amount := 1 + c.Int64N(300)
			legs = append(legs, leg{accounts[i], amount})
			sum += amount
		}
		legs = append(legs, leg{accounts[order[0]], -sum})
	}
	c.Shuffle(len(legs), func(i, j int) { legs[i], legs[j] = legs[j], legs[i] })
	return legs
}

// look reads an account in all ways.
func (c caller) look(number int64, partition int) {
	atLeast := pick(c, []*position{nil, {partition, c.knownNow()[partition]}})
	c.do(request{op: getBalance, account: number, atLeast: atLeast})
	c.do(request{op: getBalance, account: number, atLeast: atLeast, on: pick(c, dates)})
	c.readStatement(c.IntN(2), request{op: getStatement, account: number, atLeast: atLeast}, 3+c.IntN(40))
}
