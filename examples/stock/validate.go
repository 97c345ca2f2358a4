package main

import (
	"errors"
	"strings"
	"unicode/utf8"
)

// A committed transaction can't be taken back, and one that the tables refuse stops the view. So these
// limits keep out every value that a column can't hold, on any of the databases.
const (
	quantityMax = 1_000_000_000 // far below what could make a sum overflow
	customerMax = 100           // in characters
)

// Validate returns an error if the tables could not take the delivery.
func (d Delivery) Validate() error { return validateQuantity(d.Quantity) }

// Validate returns an error if the tables could not take the order.
func (o Order) Validate() error {
	if o.Customer == "" || utf8.RuneCountInString(o.Customer) > customerMax {
		return errors.New("the customer must have 1 to 100 characters")
	}
	if strings.ContainsRune(o.Customer, 0) { // PostgreSQL refuses it in a text
		return errors.New("the customer must not contain the character U+0000")
	}
	return validateQuantity(o.Quantity)
}

func validateQuantity(quantity int64) error {
	if quantity < 1 || quantity > quantityMax {
		return errors.New("the quantity must be 1 to 1,000,000,000")
	}
	return nil
}
