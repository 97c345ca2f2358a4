package embedded_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/waltz-log/waltz/embedded"
	"github.com/waltz-log/waltz/waltz"
)

// With Scheme, a file:// address opens the log in a folder, or creates it. A service takes the
// same address and scheme in its options.
func Example() {
	dir, err := os.MkdirTemp("", "waltz")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()
	options := waltz.Options{Schemes: []waltz.Scheme{embedded.Scheme}}

	// The log is durable, so the second round continues where the first has ended.
	for range 2 {
		client, err := waltz.Dial(ctx, "file://"+dir, options)
		if err != nil {
			log.Fatal(err)
		}
		id, err := client.Append(ctx, 0, waltz.Transaction{Data: []byte("hello")})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println("appended transaction", id)
		if err := client.Close(); err != nil { // also closes the log
			log.Fatal(err)
		}
	}
	// Output:
	// appended transaction 0
	// appended transaction 1
}

// Open takes more options than an address has. With Listen, other processes can use the log.
func ExampleOpen() {
	dir, err := os.MkdirTemp("", "waltz")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()

	w, err := embedded.Open(ctx, embedded.Options{Dir: dir, Partitions: 2, Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer w.Close(ctx)

	client, err := waltz.Dial(ctx, "waltz://"+w.Addr().String(), waltz.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fmt.Println(client.Partitions(), "partitions")
	// Output: 2 partitions
}
