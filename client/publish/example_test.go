package publish_test

import (
	"context"
	"fmt"
	"log"

	"github.com/pushfleet/pushfleet/client/publish"
)

// This program sends one message through the node that "make run" starts.
func Example() {
	p := publish.New([]string{"http://127.0.0.1:7401"}, publish.Options{})
	result, err := p.Send(context.Background(), publish.Message{User: "alice", Data: map[string]int{"total": 12}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("connections that have it:", result.Delivered)
}
