package store

import (
	"errors"
	"net"
	"testing"

	"github.com/pushfleet/pushfleet/internal/security/localuser"
)

func TestRaftPortChecksItsCallers(t *testing.T) {
	f := func(check func(net.Conn) error, allowed bool) {
		t.Helper()
		c := Config{Listen: "127.0.0.1:0", CheckCaller: check}
		l, err := newLink(c.withDefaults(), &identity{}, func(call) reply { return reply{} })
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		l.serve()
		_, err = l.call(t.Context(), l.advertise, call{})
		if (err == nil) != allowed {
			t.Errorf("allowed is %t, but the error is %v", allowed, err)
		}
	}
	f(localuser.CheckPrivileged, true)
	f(func(net.Conn) error { return errors.New("another user") }, false)
}
