package main

import "errors"

// These are rules of the business. Waltz itself refuses a value that a column can't hold.
const quantityMax = 1_000_000_000

// Validate returns an error if the delivery makes no sense.
func (d Delivery) Validate() error { return validateQuantity(d.Quantity) }

// Validate returns an error if the order makes no sense.
func (o Order) Validate() error {
	if o.Customer == "" {
		return errors.New("the order needs a customer")
	}
	return validateQuantity(o.Quantity)
}

func validateQuantity(quantity int64) error {
	if quantity < 1 || quantity > quantityMax {
		return errors.New("the quantity must be 1 to 1,000,000,000")
	}
	return nil
}
