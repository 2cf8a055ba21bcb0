// Command publisher publishes the messages in a file with the Go library, once its standard input has ended. Its
// arguments are the node's URL and the file.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/pushfleet/pushfleet/client/publish"
)

func main() {
	if err := run(context.Background(), os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, node, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var messages []publish.Message
	if err := json.Unmarshal(text, &messages); err != nil {
		return err
	}
	fmt.Println("ready")
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		return err
	}
	publisher := publish.New([]string{node}, publish.Options{})
	for _, m := range messages {
		if err := publisher.Queue(ctx, m, nil); err != nil {
			return err
		}
	}
	return publisher.Flush(ctx)
}
