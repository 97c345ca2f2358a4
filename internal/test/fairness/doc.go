// Package fairness tests that services and runners share busy rows, however far they are from the partition's owner.
package fairness
