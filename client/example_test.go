package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/pushfleet/pushfleet/client"
)

// This program prints the messages for alice. Start a node with "make run", and send one with
//
//	curl http://127.0.0.1:7401/v1/send -d '{"user":"alice","data":{"hello":1}}'
func Example() {
	c := client.New("http://127.0.0.1:7400/connect?user=alice", client.Options{
		OnMessage: func(_ context.Context, m client.Message) error {
			fmt.Printf("%s\n", m.Data)
			return nil
		},
		OnGap: func(context.Context, client.Gap) error {
			fmt.Println("messages may be missing")
			return nil
		},
	})
	if err := c.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
