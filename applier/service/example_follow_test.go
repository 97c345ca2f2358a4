package service_test

import (
	"fmt"

	"github.com/waltz-log/waltz/applier/service"
)

func ExampleFollow() {
	// The shop's events have more fields. These are the ones that matter here.
	type Sold struct {
		Plan  string
		Cents int64
	}
	type Plan struct {
		Sales, Cents int64
	}
	plans := service.NewTable[string, Plan]("plans")
	sold := service.Follow("sold", func(w *service.Writes, s Sold) {
		plans.Upsert(w, s.Plan, func(p *Plan) {
			p.Sales++
			p.Cents += s.Cents
		})
	}, plans)

	box := service.NewSandbox(sold)
	fmt.Println(box.Given(Sold{"pro", 900}))
	box.Partition = 1 // so the next one must commute with the first
	fmt.Println(box.Given(Sold{"pro", 1200}))
	fmt.Println(plans.In(box, "pro"))
	// Output:
	// <nil>
	// <nil>
	// {2 2100} true
}
