package listeners

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/config/nodeconfig"
	"github.com/pushfleet/pushfleet/pushd/control/config"
	"github.com/pushfleet/pushfleet/pushd/gateway/reactor"
)

func TestCheckListeners(t *testing.T) {
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	used := socket.Addr().String()
	same := []*reactor.Listener{{Addr: netip.MustParseAddrPort(used)}}
	f := func(address string, own, except []*reactor.Listener, accepted bool) {
		t.Helper()
		s := &Set{all: own}
		err := s.Check(&config.Config{Settings: nodeconfig.Settings{ListenTLS: []string{address}}}, except)
		if (err == nil) != accepted {
			t.Errorf("%s: got %v, want accepted = %t", address, err, accepted)
		}
	}
	f("127.0.0.1:0", nil, nil, true)
	f(used, nil, nil, false)
	f(used, same, nil, true)
	f(used, nil, same, true)
	f(used, []*reactor.Listener{{Inherited: 3, TLS: true}}, nil, true)
	f(used, []*reactor.Listener{{Inherited: 3}}, nil, false)
}

func TestAPortForRootIsExplained(t *testing.T) {
	err := explain(&reactor.Listener{}, fmt.Errorf("bind to 0.0.0.0:443: %w", unix.EACCES))
	if !strings.Contains(err.Error(), "pushd.socket") {
		t.Error(err)
	}
}
