package service_test

import (
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/waltz-log/waltz/applier/service"
)

// No two users have the same address, whatever its case is. A user can change it.
func ExampleNewUnique() {
	type User struct {
		ID    int64 `waltz:"key"`
		Email string
	}
	users := service.NewTable[int64, User]("users")
	byEmail := service.NewUnique(users, "email", func(_ int64, u User) (string, bool) {
		return strings.ToLower(u.Email), u.Email != ""
	})

	saved := service.Apply("user-saved", func(w *service.Writes, u User) { users.Put(w, u.ID, u) }, users)
	box := service.NewSandbox(saved)
	for _, u := range []User{{1, "ann@example.com"}, {2, "Ann@Example.com"}, {1, "ann@example.org"}, {2, "Ann@Example.com"}} {
		_, err := box.When(func(d *service.Decision) error { return d.Put(u) })
		fmt.Println(box.CodeOf(err))
	}
	holder, _ := byEmail.In(box, "ann@example.com")
	fmt.Println(holder.Key)
	// Output:
	// ok
	// declined
	// ok
	// ok
	// 2
}

// The stays in a room never overlap.
func ExampleNewSortedGroup() {
	type Stay struct {
		ID            int64 `waltz:"key"`
		Room          string
		Start, Finish time.Time
	}
	stays := service.NewTable[int64, Stay]("stays")
	inRoom := service.NewSortedGroup(stays, "room", func(_ int64, s Stay) (string, time.Time, bool) {
		return s.Room, s.Start, true
	})

	reserve := func(d *service.Decision, s Stay) error {
		last, found, err := inRoom.First(d, s.Room, service.Range[time.Time]{Before: &s.Finish, Descending: true})
		if err != nil {
			return err
		}
		if found && last.Row.Finish.After(s.Start) {
			return service.Decline(fmt.Errorf("stay %d is in the way", last.Key))
		}
		return d.Put(s)
	}

	reserved := service.Apply("reserved", func(w *service.Writes, s Stay) { stays.Insert(w, s.ID, s) }, stays)
	box := service.NewSandbox(reserved)
	may := func(day int) time.Time { return time.Date(2027, time.May, day, 12, 0, 0, 0, time.UTC) }
	if err := box.Given(Stay{1, "blue", may(10), may(14)}); err != nil {
		log.Fatal(err)
	}
	for _, s := range []Stay{{2, "blue", may(13), may(15)}, {3, "blue", may(8), may(10)}} {
		_, err := box.When(func(d *service.Decision) error { return reserve(d, s) })
		fmt.Println(box.CodeOf(err))
	}
	for _, e := range inRoom.In(box, "blue") {
		fmt.Println(e.Key, e.Row.Start.Format(time.DateOnly))
	}
	// Output:
	// declined
	// ok
	// 3 2027-05-08
	// 1 2027-05-10
}

// With PartitionBy, an address is unique within its tenant.
func ExampleUnique_PartitionBy() {
	type UserKey struct {
		Tenant string
		Number int64
	}
	type User struct{ Email string }
	users := service.NewTable[UserKey, User]("users").PartitionBy(func(k UserKey) string { return k.Tenant })

	type Address struct{ Tenant, Email string }
	byEmail := service.NewUnique(users, "email", func(k UserKey, u User) (Address, bool) {
		return Address{k.Tenant, u.Email}, true
	}).PartitionBy(func(a Address) string { return a.Tenant })

	type Joined struct {
		Key  UserKey
		User User
	}
	box := service.NewSandbox(service.Apply("joined", func(w *service.Writes, j Joined) { users.Insert(w, j.Key, j.User) }, users))
	if err := box.Given(Joined{UserKey{"acme", 1}, User{"ann"}}, Joined{UserKey{"zeta", 7}, User{"ann"}}); err != nil {
		log.Fatal(err)
	}
	holder, _ := byEmail.In(box, Address{"zeta", "ann"})
	fmt.Println(holder.Key)
	// Output: {zeta 7}
}
