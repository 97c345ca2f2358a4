package service_test

import (
	"errors"
	"fmt"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

func ExamplePutOnce() {
	type Item struct {
		Name  string
		Stock int
	}
	items := service.NewTable[int, Item]("items")
	stocked := service.Apply("stocked", func(w *service.Writes, i Item) { items.Put(w, 1, i) }, items)
	type Order struct{ Item, Count int }
	type Ordered struct {
		Order
		At time.Time
	}
	ordered := service.Apply("ordered", func(w *service.Writes, o Ordered) {
		items.Update(w, o.Item, func(i *Item) { i.Stock -= o.Count })
	}, items)
	order := func(d *service.Decision, o Order) (Ordered, error) {
		item, err := items.Read(d, o.Item)
		if err == nil && item.Stock < o.Count {
			err = service.Decline(errors.New("sold out"))
		}
		return Ordered{o, d.Now()}, err
	}

	type Receipt struct {
		At   time.Time
		Name string
		Left int
	}
	orderWithReceipt := func(d *service.Decision, o Order) (Receipt, error) {
		ordered, err := service.PutOnce(d, order, o) // order returns the transaction
		if err != nil {
			return Receipt{}, err
		}
		item, err := items.Read(d, ordered.Item) // as the transaction leaves it
		return Receipt{ordered.At, item.Name, item.Stock}, err
	}

	box := service.NewSandbox(stocked, ordered)
	fmt.Println(box.Given(Item{"tea", 5}))
	for _, key := range []string{"a", "b", "a"} {
		receipt, err := service.DoIn(box, service.Request{Key: key}, func(d *service.Decision) (Receipt, error) {
			return orderWithReceipt(d, Order{Item: 1, Count: 2})
		})
		fmt.Println(receipt.At.Hour(), receipt.Name, receipt.Left, err)
		box.Now = box.Now.Add(time.Hour)
	}
	// Output:
	// <nil>
	// 0 tea 3 <nil>
	// 1 tea 1 <nil>
	// 0 tea 1 <nil>
}

// One request does what two kinds do, and both parts commit or neither.
func ExampleApply_severalChanges() {
	type User struct{ Name, Plan string }
	users := service.NewTable[int, User]("users")

	type Renamed struct {
		User int
		Name string
	}
	type Upgraded struct {
		User int
		Plan string
	}
	rename := func(w *service.Writes, r Renamed) { users.Upsert(w, r.User, func(u *User) { u.Name = r.Name }) }
	upgrade := func(w *service.Writes, p Upgraded) { users.Upsert(w, p.User, func(u *User) { u.Plan = p.Plan }) }

	type Edited struct {
		Renamed  *Renamed  `json:",omitempty"`
		Upgraded *Upgraded `json:",omitempty"`
	}
	edited := service.Apply("edited", func(w *service.Writes, e Edited) {
		if e.Renamed != nil {
			rename(w, *e.Renamed)
		}
		if e.Upgraded != nil {
			upgrade(w, *e.Upgraded)
		}
	}, users)

	box := service.NewSandbox(service.Apply("renamed", rename, users), service.Apply("upgraded", upgrade, users), edited)
	fmt.Println(box.Given(Edited{&Renamed{1, "Ann"}, &Upgraded{1, "pro"}}))
	fmt.Println(users.In(box, 1))
	// Output:
	// <nil>
	// {Ann pro} true
}
