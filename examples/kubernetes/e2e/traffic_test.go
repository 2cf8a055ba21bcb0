//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/client"
	"github.com/pushfleet/pushfleet/client/backend"
	"github.com/pushfleet/pushfleet/client/publish"
)

const (
	users     = 30
	sendEvery = 25 * time.Millisecond // stored and ordinary messages take turns
)

// note is the data of a message.
type note struct {
	Number int
	Stored bool
}

// traffic is a back end and its clients, which reach the fleet through the chart's Services.
type traffic struct {
	release
	stopSending context.CancelFunc
	sent        chan struct{} // closed when every message has its answer

	mu          sync.Mutex
	published   map[note]string // to which user
	received    map[note]int
	gaps        map[string]int // by user
	refused     []error
	connections int
	slowest     time.Duration // from publishing to the answer
	slowestAt   time.Time
}

func startTraffic(r release) *traffic {
	t := &traffic{release: r, sent: make(chan struct{}), published: map[note]string{}, received: map[note]int{}, gaps: map[string]int{}}
	address := func(service string) string {
		return r.sh("kubectl -n push get service push-" + service + " -o jsonpath='{.spec.clusterIP}:{.spec.ports[0].port}'")
	}
	gateway, secret, run := address("clients"), r.secret("clients", "secret"), time.Now().UnixNano()
	user := func(i int) string { return fmt.Sprintf("u%d-%d", run, i%users) }
	for i := range users {
		go t.receive(gateway, user(i), secret) // ends with the benchmark's context
	}
	r.until(func() error {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.connections < users {
			return fmt.Errorf("%d of %d clients are connected", t.connections, users)
		}
		return nil
	})

	roots, token := x509.NewCertPool(), string(r.secret("tokens", "backend"))
	roots.AppendCertsFromPEM(r.secret("pushd-tls", "ca.crt"))
	publisher := publish.New([]string{"https://" + address("api")}, publish.Options{
		Token:     func(context.Context) (string, error) { return token, nil },
		Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "push-api.push.svc"}},
	})
	sending, stop := context.WithCancel(r.Context())
	t.stopSending = stop
	go t.send(sending, publisher, user)
	return t
}

func (t *traffic) receive(gateway, user string, secret []byte) {
	record := func(f func()) {
		t.mu.Lock()
		defer t.mu.Unlock()
		f()
	}
	_ = client.New("http://"+gateway+"/connect", client.Options{ // a client that ends early misses stored messages
		Token: func(context.Context) (string, error) {
			return backend.SignToken(secret, backend.Claims{User: user, TTL: time.Hour})
		},
		OnOpen: func() { record(func() { t.connections++ }) },
		OnGap: func(_ context.Context, gap client.Gap) error {
			record(func() {
				if t.gaps[user]++; len(t.gaps) == 1 && t.gaps[user] == 1 {
					t.Logf("the first gap, at %s: %+v", time.Now().UTC().Format(time.TimeOnly), gap)
				}
			})
			return nil
		},
		OnMessage: func(_ context.Context, m client.Message) error {
			var n note
			err := json.Unmarshal(m.Data, &n)
			record(func() { t.received[n]++ })
			return err
		},
	}).Run(t.Context())
}

func (t *traffic) send(ctx context.Context, publisher *publish.Publisher, user func(int) string) {
	defer close(t.sent)
	tick := time.NewTicker(sendEvery)
	defer tick.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		n, began := note{i, i%2 == 0}, time.Now()
		m := publish.Message{User: user(i / 2), Data: n}
		if n.Stored {
			m.Class = "stored"
		}
		_ = publisher.Queue(ctx, m, func(result publish.Result, err error) { // fails only when ctx has ended
			t.mu.Lock()
			defer t.mu.Unlock()
			if took := time.Since(began); took > t.slowest {
				t.slowest, t.slowestAt = took, began
			}
			if err == nil && n.Stored && result.Stored != 1 {
				err = fmt.Errorf("not stored: %+v", result)
			}
			if err != nil {
				t.refused = append(t.refused, err)
			} else {
				t.published[n] = m.User
			}
		})
		<-tick.C
	}
	_ = publisher.Flush(t.Context())
}

// finish checks that each stored message has arrived once. An ordinary message may be missing
// only if its client got a gap, or after a disruptive change.
func (t *traffic) finish(disruptive bool) {
	t.stopSending()
	<-t.sent
	missing := func(f func(n note, user string) bool) (count int) {
		for n, user := range t.published {
			if t.received[n] == 0 && f(n, user) {
				count++
			}
		}
		return count
	}
	t.until(func() error {
		t.mu.Lock()
		defer t.mu.Unlock()
		stored, silent := missing(func(n note, _ string) bool { return n.Stored }), missing(func(_ note, user string) bool { return t.gaps[user] == 0 })
		if stored > 0 || silent > 0 && !disruptive {
			return fmt.Errorf("%d stored messages are missing, and %d messages without a gap", stored, silent)
		}
		return nil
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, times := range t.received {
		if times > 1 && n.Stored {
			t.Errorf("%+v has arrived %d times", n, times)
		}
	}
	if len(t.published) == 0 || len(t.refused) > 0 && !disruptive {
		t.Errorf("%d messages were published and %d refused: %v", len(t.published), len(t.refused), t.refused[:min(3, len(t.refused))])
	}
	t.Logf("the slowest publish began at %s", t.slowestAt.UTC().Format(time.TimeOnly))
	t.ReportMetric(float64(len(t.published)), "published")
	t.ReportMetric(float64(len(t.refused)), "refused")
	t.ReportMetric(float64(missing(func(note, string) bool { return true })), "ordinary-missed")
	t.ReportMetric(float64(t.connections-users), "reconnects")
	t.ReportMetric(t.slowest.Seconds(), "s-slowest-publish")
}
