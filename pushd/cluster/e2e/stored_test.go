//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// TestStoredDelivery requires that every device gets every stored message of its user and its
// groups. Unlike the judge of TestFleet it accepts no gap as an excuse, since the store keeps
// all of them. Each user has a laptop that reads and acknowledges, and a phone that is away and
// then resumes on a node in trouble. E2E_SEED chooses the order of the troubles and the
// messages; an odd seed runs a store with three replicas.
func TestStoredDelivery(t *testing.T) {
	seed := testlan.Seed(t)
	replicas := 1 + 2*int(seed%2)
	f := startFleetOn(t, max(3, replicas+1), func(n *node) {
		if n.id <= fmt.Sprint("n", replicas) {
			n.args = append(n.args, "--inbox", fmt.Sprint(replicas))
		}
	}, "--knob", "inbox.bytes_max=64MB")
	s := newStoredCheck(t, f, rand.New(rand.NewPCG(seed, 0)))
	troubles := s.troubles(f.nodes[len(f.nodes)-1])
	names := slices.Sorted(maps.Keys(troubles))
	s.rand.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for _, name := range names {
		t.Log(time.Now().UTC().Format("15:04:05.000"), name)
		for _, phone := range s.phones {
			phone.leave()
		}
		s.storeForAll(s.groups[:storedGroups/2])
		s.verify(name, s.laptops)
		for _, laptop := range s.laptops {
			laptop.connect(f.nodes[s.rand.IntN(len(f.nodes))], 0) // which acknowledges its position
		}
		s.verify(name, s.laptops)
		troubles[name]()
		s.storeForAll(s.groups)
		s.verify(name, slices.Concat(s.phones, s.laptops))
		f.healthy()
	}
	t.Logf("%d stored messages, all delivered to %d devices", len(s.sent), 2*storedUsers)
}

const (
	storedUsers  = 12
	storedGroups = 6
	pastLease    = 12 * time.Second // longer than a keeper waits for a silent node
)

// storedCheck is the devices and all messages that were stored for them.
type storedCheck struct {
	t               *testing.T
	fleet           *fleet
	rand            *rand.Rand
	prefix          string // of users and groups
	groups          []string
	phones, laptops []*storedDevice
	sent            []pushdapi.Send
}

// newStoredCheck connects users who are in two groups each: by their token, as followers, or
// one of each.
func newStoredCheck(t *testing.T, f *fleet, r *rand.Rand) *storedCheck {
	return newStoredCheckOf(t, f, r, "")
}

func newStoredCheckOf(t *testing.T, f *fleet, r *rand.Rand, prefix string) *storedCheck {
	s := &storedCheck{t: t, fleet: f, rand: r, prefix: prefix}
	for i := range storedGroups {
		s.groups = append(s.groups, prefix+groupName(i))
	}
	for i := range storedUsers {
		const half = storedGroups / 2
		user, groups, followed := prefix+userName(i), []string{s.groups[r.IntN(half)], s.groups[half+r.IntN(half)]}, i%3
		for _, g := range groups[:followed] {
			testlan.Eventually(t, user+" follows "+g, func() bool { _, err := f.nodes[0].api.Follow(t.Context(), user, g); return err == nil })
		}
		claims := jwt.MapClaims{"sub": user, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix(), "groups": groups[followed:]}
		token, err := jwt.NewWithClaims(jwt.SigningMethodHS256, claims).SignedString(f.key)
		if err != nil {
			t.Fatal(err)
		}
		for _, list := range []*[]*storedDevice{&s.phones, &s.laptops} {
			d := &storedDevice{user: user, groups: groups, token: token, got: map[string]bool{}, leave: func() {}}
			t.Cleanup(func() { d.leave() })
			d.connect(f.nodes[0], 0)
			*list = append(*list, d)
		}
	}
	all := slices.Concat(s.phones, s.laptops)
	s.verify("the start", all)
	s.storeForAll(s.groups)
	s.verify("the start", all)
	return s
}

// troubles bring the phones back to a node that has no replica of the store.
func (s *storedCheck) troubles(n *node) map[string]func() {
	resume := func(spread time.Duration) {
		for _, phone := range s.phones {
			phone.connect(n, time.Duration(s.rand.Int64N(int64(spread))))
		}
	}
	stop := func(d time.Duration) func() {
		return func() {
			n.proc.Pause()
			over := time.After(d)
			s.backlog(5000)
			s.storeForAll(s.groups[storedGroups/2:]) // the node still takes these groups for silent
			s.storeForAll(s.groups[:storedGroups/2])
			<-over
			resume(time.Millisecond)
			<-time.After(200 * time.Millisecond) // their requests wait for the node
			n.proc.Resume()
			s.greeted(s.phones)
		}
	}
	return map[string]func(){
		"the node lags":                       stop(0),
		"the node was stopped past its lease": stop(pastLease),
		"the node has just started": func() {
			n.proc.Kill()
			resume(time.Millisecond)
			n.run()
			s.greeted(s.phones)
		},
		"the node starts without the store": func() {
			n.proc.Kill()
			cables := func(do func(from, to string)) {
				for _, other := range s.fleet.nodes[:len(s.fleet.nodes)-1] {
					do(n.id, other.id)
					do(other.id, n.id)
				}
			}
			cables(s.fleet.lan.Cut)
			n.run()
			resume(time.Millisecond)
			s.greeted(s.phones)
			s.storeForAll(s.groups)
			cables(s.fleet.lan.Join)
		},
		"a store node crashes": func() {
			resume(time.Millisecond)
			s.greeted(s.phones)
			s.storeForAll(s.groups)
			s.fleet.nodes[0].proc.Kill()
			resume(200 * time.Millisecond)
			s.fleet.nodes[0].run()
		},
		"the node is upgraded": func() {
			resume(600 * time.Millisecond)
			n.upgrade()
			s.greeted(s.phones)
		},
	}
}

// backlog stores messages that a node has to read before it gets to later ones.
func (s *storedCheck) backlog(messages int) {
	w := s.fleet.nodes[0].api.Publish(s.t.Context(), false, func(pushdapi.PublishResult) {})
	for i := range messages {
		_ = w.Send(&pushdapi.Send{User: fmt.Sprint("other", i), Class: "stored", Data: []byte("0")}) // Close reports errors
	}
	if _, err := w.Close(); err != nil {
		s.t.Fatal(err)
	}
}

// storeForAll stores a message for each of the groups and for some users.
func (s *storedCheck) storeForAll(groups []string) {
	for _, g := range groups {
		s.store(pushdapi.Send{Group: g})
		s.store(pushdapi.Send{User: s.prefix + userName(s.rand.IntN(storedUsers))})
	}
}

func (s *storedCheck) store(m pushdapi.Send) {
	m.ID, m.Class, m.Data = fmt.Sprint("m", len(s.sent)), "stored", []byte("0")
	testlan.Eventually(s.t, m.ID+" is stored", func() bool {
		r, err := s.fleet.nodes[0].api.Send(s.t.Context(), m)
		return err == nil && r.Stored+r.Dropped["duplicate"] == 1
	})
	s.sent = append(s.sent, m)
}

func (s *storedCheck) greeted(devices []*storedDevice) {
	testlan.Eventually(s.t, "all devices are connected", func() bool {
		return !slices.ContainsFunc(devices, func(d *storedDevice) bool {
			d.mu.Lock()
			defer d.mu.Unlock()
			return !d.greeted
		})
	})
}

// verify waits until the devices are connected and have all their messages.
func (s *storedCheck) verify(when string, devices []*storedDevice) {
	s.t.Helper()
	s.greeted(devices)
	for end := time.Now().Add(testlan.Patience); ; <-time.After(20 * time.Millisecond) {
		var lost []string
		for _, d := range devices {
			d.mu.Lock()
			for _, m := range s.sent {
				if (m.User == d.user || slices.Contains(d.groups, m.Group)) && !d.got[m.ID] {
					lost = append(lost, fmt.Sprintf("a device of %s at %s, after %d gaps, lacks %s to %s%s", d.user, d.pos, d.gaps, m.ID, m.User, m.Group))
				}
			}
			d.mu.Unlock()
		}
		if len(lost) == 0 {
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("%s: %d stored deliveries are lost:\n%s", when, len(lost), strings.Join(lost, "\n"))
		}
	}
}

// storedDevice is a client that keeps its newest position and reconnects by itself.
type storedDevice struct {
	user, token string
	groups      []string
	leave       func() // ends the connection and waits for that

	mu      sync.Mutex
	pos     string
	greeted bool
	gaps    int
	got     map[string]bool // by id
}

// connect moves the device to a node after a delay.
func (d *storedDevice) connect(n *node, delay time.Duration) {
	d.leave()
	ctx, cancel := context.WithCancel(context.Background())
	var reading sync.WaitGroup
	d.leave = func() { cancel(); reading.Wait() }
	reading.Go(func() {
		for ; ; delay = 5 * time.Millisecond {
			select {
			case <-ctx.Done():
				return
			case <-time.After(delay):
				d.read(ctx, n)
			}
		}
	})
}

// read takes the frames of one connection.
func (d *storedDevice) read(ctx context.Context, n *node) {
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.addr+"/connect?resume=1&last="+d.pos, nil)
	req.Header.Set("Authorization", "Bearer "+d.token)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		var f struct{ Type, Pos, ID string }
		if json.Unmarshal(lines.Bytes(), &f) != nil {
			continue
		}
		d.mu.Lock()
		d.got[f.ID], d.greeted = true, d.greeted || f.Type == "hello"
		if f.Type == "gap" {
			d.gaps++
		}
		if f.Pos != "" {
			d.pos = f.Pos
		}
		d.mu.Unlock()
	}
	d.mu.Lock()
	d.greeted = false
	d.mu.Unlock()
}
