package backend_test

import (
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/client/backend"
)

// A login handler signs a token with which alice can connect for an hour, and subscribe to rooms.
func Example() {
	secret := []byte("the content of the node's secret file, at least 32 bytes")
	token, err := backend.SignToken(secret, backend.Claims{User: "alice", TTL: time.Hour, Binds: []string{"room:*"}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("a JWT with", len(strings.Split(token, ".")), "parts")
	// Output: a JWT with 3 parts
}
