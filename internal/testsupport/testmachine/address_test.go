package testmachine

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

// If the ports were not held, 500 draws from the kernel's range would almost certainly repeat one.
func TestAddressesDiffer(t *testing.T) {
	seen := map[string]bool{}
	for range 500 {
		address := Address(t)
		if seen[address] {
			t.Fatalf("%s was reserved twice", address)
		}
		seen[address] = true
	}
}

func TestServerRestartsOnAddress(t *testing.T) {
	address := Address(t)
	for range 2 {
		if _, err := net.Dial("tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("connecting without a server: %v", err)
		}
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := net.Dial("tcp", address)
		if err := errors.Join(err, l.Close()); err != nil {
			t.Fatal(err)
		}
		conn.Close()
	}
}
