package nodes

import (
	"bufio"
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/identity"
	"github.com/pushfleet/pushfleet/keeper/state"
)

// dialAsHost says hello with the token of the host gw-1, and returns the first response.
func (b *bench) dialAsHost(ip, epoch string) (*peer, keeperapi.KeeperFrame) {
	here, there := net.Pipe()
	go func() { // ends with the pipe
		_ = b.sessions.ServeHost(context.Background(), there, bufio.NewReader(there), ip+":5000", "gw-1", func(context.Context) error { return nil })
	}()
	b.t.Cleanup(func() { here.Close() })
	p := &peer{b.t, here, bufio.NewReader(here)}
	schema := keeperapi.Schema{{Name: "queue.messages_max", Type: "int", Default: "1024", Min: "1", Max: "65536"}}
	p.say(keeperapi.NodeFrame{Hello: &keeperapi.Hello{Join: keeperapi.Join{ID: "gw-1", Epoch: epoch, Schema: schema.Hash(), Definition: schema}}})
	return p, p.hear()
}

func TestOnlyAProvenCopyIsToldToStop(t *testing.T) {
	const home = "10.0.0.1"
	f := func(first, second string, firstRuns bool, want string) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			b := open(t)
			host := keeperapi.Applicant{Name: "gw-1", Address: home, Hash: keeperapi.HashToken("host"), NodeKey: []byte("node"), KeeperKey: []byte("keeper")}
			founding := keeperapi.Founding{CA: keeperapi.CA{Key: "key"}, Secret: "secret", Host: host, AdminHash: keeperapi.HashToken("admin")}
			if r := b.apply(state.Command{Op: state.OpFound, Body: founding}); r.Error != nil {
				t.Fatal(r.Error)
			}
			p, _ := b.dialAsHost(first, "first")
			go func() { _, _ = p.in.WriteTo(&strings.Builder{}) }() // ends with the pipe
			got := ""
			for i := 0; i < 20 && got != "admitted" && !identity.IsCopyRefusal(got); i++ {
				got = "admitted"
				if _, response := b.dialAsHost(second, "second"); response.Bye != nil {
					got = response.Bye.Reason
				}
				time.Sleep(time.Second)
				if firstRuns || i == 0 { // the last frame of a crashed host arrives late
					p.say(keeperapi.NodeFrame{Beat: &keeperapi.Beat{}})
				}
			}
			if !strings.HasPrefix(got, want) {
				t.Errorf("%s after %s: %q, want %q", second, first, got, want)
			}
		})
	}
	f(home, "10.0.0.2", true, identity.ErrCopy.Error())
	f("10.0.0.3", "10.0.0.2", true, identity.ErrCopy.Error()) // the original is behind NAT
	f(home, "10.0.0.2", false, "admitted")
	f("10.0.0.2", home, true, "another machine, at 10.0.0.2,") // the copy came first
	f("10.0.0.2", "10.0.0.2", true, "a node named gw-1")       // perhaps two processes of one machine
}

// A gateway that loses its place at any step of its session must leave nothing that keeps it from returning.
func TestGatewayLosesItsPlaceWhileItConnects(t *testing.T) {
	applicant := func(name, address string) keeperapi.Applicant {
		return keeperapi.Applicant{Name: name, Address: address, Hash: keeperapi.HashToken(name), NodeKey: []byte("node"), KeeperKey: []byte("keeper")}
	}
	gateway := state.Admission{Applicant: applicant("gw-1", "10.0.0.2"), Invitation: "template"}
	losses := []state.Command{
		{Op: state.OpRetire, Body: state.Retirement{Hash: gateway.Hash}},
		{Op: state.OpRemove, Body: state.Removal{Node: gateway.Name}},
	}
	moments := map[string]func(b *bench, lose func()){
		"after its token was accepted": func(b *bench, lose func()) {
			lose()
			b.dialAsHost("10.0.0.2", "first")
		},
		"just before its join": func(b *bench, lose func()) {
			b.aroundJoin <- func(join func()) { lose(); join() }
			b.dialAsHost("10.0.0.2", "first")
		},
		"just after its join": func(b *bench, lose func()) {
			b.aroundJoin <- func(join func()) { join(); lose() }
			b.dialAsHost("10.0.0.2", "first")
		},
		"just before it declares more knobs": func(b *bench, lose func()) {
			p, _ := b.dialAsHost("10.0.0.2", "first")
			go func() { _, _ = p.in.WriteTo(&strings.Builder{}) }() // ends with the pipe
			b.aroundJoin <- func(join func()) { lose(); join() }
			p.say(keeperapi.NodeFrame{Hello: &keeperapi.Hello{}})
		},
	}
	for moment, connect := range moments {
		for _, loss := range losses {
			t.Run(string(loss.Op)+" "+moment, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := open(t)
					commit := func(c state.Command) {
						if r := b.apply(c); r.Error != nil {
							t.Errorf("%s: %v", c.Op, r.Error)
						}
					}
					commit(state.Command{Op: state.OpFound, Body: keeperapi.Founding{CA: keeperapi.CA{Key: "key"}, Secret: "secret",
						Host: applicant("m", "10.0.0.1"), AdminHash: keeperapi.HashToken("admin")}})
					commit(state.Command{Op: state.OpAdmit, Body: gateway})
					connect(b, func() {
						commit(loss)
						b.sessions.TrustChanged()
					})
					synctest.Wait()
					if _, isHost := b.state.Trust().Hosts[gateway.Name]; isHost {
						t.Fatal("the gateway has not lost its place")
					}
					if _, connected := b.sessions.Seen()[gateway.Name]; connected {
						t.Error("the gateway still has a session")
					}
					commit(state.Command{Op: state.OpAdmit, Body: gateway})
					if _, response := b.dialAsHost("10.0.0.2", "first"); response.Welcome == nil {
						t.Errorf("the gateway cannot return: %+v", response.Bye)
					}
				})
			})
		}
	}
}
