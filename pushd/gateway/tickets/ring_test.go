package tickets

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fleet shares keys as nodes do: each asks the first of the others.
type fleet struct {
	rings  []*Ring
	secret atomic.Value
}

func startFleet(t *testing.T, nodes int) *fleet {
	f := &fleet{}
	f.secret.Store([]byte("first"))
	for range nodes {
		f.rings = append(f.rings, New(f.key))
	}
	for i, r := range f.rings {
		f.share(t, r, f.rings[1-min(i, 1)])
	}
	return f
}

func (f *fleet) key() []byte { return f.secret.Load().([]byte) }

func (f *fleet) share(t *testing.T, r, peer *Ring) {
	var running sync.WaitGroup
	running.Go(func() {
		r.Share(t.Context().Done(), func(_ context.Context, question string) []byte { return peer.Answer(question) })
	})
	t.Cleanup(running.Wait)
}

func ticketOf(r *Ring) [32]byte { return r.Keys(time.Now())[0] }

func resumes(r *Ring, ticket [32]byte) bool { return slices.Contains(r.Keys(time.Now()), ticket) }

func TestEveryNodeResumesThroughARotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		secret := func() []byte { return []byte("secret") }
		rings := []*Ring{New(secret), New(secret), New(secret)}
		exchange := func() {
			for _, r := range rings[1:] {
				r.add(rings[0].Answer(Question + string(r.encode())))
			}
		}
		first := ticketOf(rings[0])
		exchange()
		time.Sleep(rotation)
		for end := time.Now().Add(jitterMax + 2*spreadTime); time.Now().Before(end); time.Sleep(exchangeEvery) {
			for i, r := range rings {
				if !resumes(rings[(i+1)%len(rings)], ticketOf(r)) {
					t.Fatalf("at %s, the next node cannot read a ticket of node %d", time.Now(), i)
				}
			}
			exchange()
		}
		for i, r := range rings {
			if ticketOf(r) == first || !resumes(r, first) {
				t.Errorf("node %d must use a new key, and still accept the first", i)
			}
		}
		time.Sleep(lifetime - rotation - jitterMax)
		for i, r := range rings {
			if resumes(r, first) {
				t.Errorf("node %d still has a key after its lifetime", i)
			}
		}
	})
}

func TestRestartedNodeGetsTheKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFleet(t, 2)
		ticket := ticketOf(f.rings[1])
		time.Sleep(time.Hour)
		restarted := New(f.key)
		ticketOf(restarted) // a client came before the link
		f.share(t, restarted, f.rings[0])
		synctest.Wait()
		if ticketOf(restarted) != ticket {
			t.Error("the restarted node does not use the fleet's key")
		}
	})
}

func TestNewFleetSecretEndsAllSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFleet(t, 2)
		ticket := ticketOf(f.rings[0])
		time.Sleep(2 * exchangeEvery)
		f.secret.Store([]byte(nil)) // while the node restarts its links
		if !resumes(f.rings[0], ticket) {
			t.Error("the keys changed without a new secret")
		}
		f.secret.Store([]byte("second"))
		if resumes(f.rings[0], ticket) || !resumes(f.rings[1], ticketOf(f.rings[0])) {
			t.Error("want only new tickets to work after a new secret")
		}
	})
}

func TestNothingIsSharedWithoutASecret(t *testing.T) {
	r := New(func() []byte { return nil })
	ticketOf(r)
	if answer := r.Answer(Question + "[]"); answer != nil {
		t.Errorf("answered %s", answer)
	}
	stop := make(chan struct{})
	close(stop)
	r.Share(stop, func(_ context.Context, question string) []byte {
		t.Errorf("asked %s", question)
		return nil
	})
}

func FuzzAnswer(f *testing.F) {
	f.Add(`[{"created":99999999999,"random":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="},{"random":"AA=="}]`)
	f.Fuzz(func(t *testing.T, text string) {
		r := New(func() []byte { return []byte("secret") })
		r.Answer(Question + text)
		if n := len(r.Keys(time.Now())); n < 1 || n > keysMax {
			t.Errorf("%d keys", n)
		}
		for _, k := range r.keys {
			if age := k.age(time.Now()); len(k.Random) != 32 || age < -skewMax {
				t.Errorf("kept a key of %d bytes and the age %s", len(k.Random), age)
			}
		}
	})
}
