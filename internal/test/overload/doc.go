// Package overload measures two instances of a service behind real HTTP, at loads above their capacity.
// Its benchmark gives the table and the plot in bench/README.md.
package overload
