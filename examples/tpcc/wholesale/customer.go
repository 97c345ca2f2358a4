package wholesale

import (
	"fmt"

	"github.com/waltz-log/waltz/applier/service"
	"github.com/waltz-log/waltz/examples/tpcc/spec"
)

// findCustomer returns a customer by number, or the middle one of those with a last name.
func findCustomer(d *service.Decision, in spec.CustomerInput) (key spec.CustomerKey, c spec.Customer, err error) {
	if in.LastName == "" {
		key = in.District.Customer(in.ID)
		c, err = customers.Read(d, key)
		return key, c, err
	}
	name := family{in.District.WarehouseID, in.District.ID, in.LastName}
	all, err := namesakes.List(d, name, service.Range[string]{})
	if err != nil {
		return key, c, err
	}
	if len(all.Entries) == 0 {
		return key, c, service.NotFound(fmt.Errorf("no customer is called %q", in.LastName))
	}
	middle := all.Entries[(len(all.Entries)-1)/2]
	return middle.Key, middle.Row, nil
}
