package kubernetes

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

func write(t *testing.T, dir, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func serveCluster(t *testing.T, handler http.HandlerFunc) cluster {
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	write(t, dir, "token", "account\n")
	write(t, dir, "namespace", "push")
	write(t, dir, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	return cluster{server.Listener.Addr().String(), dir}
}

func TestDropped(t *testing.T) {
	f := func(replicas int, pod string, want bool) {
		t.Helper()
		if got := (statefulSet{"a-keeper", replicas}).dropped(pod); got != want {
			t.Errorf("%s of %d: dropped is %v", pod, replicas, got)
		}
	}
	f(3, "a-keeper-2", false)
	f(3, "a-keeper-3", true)
	f(3, "a-keeper-10", true)
	f(0, "a-keeper-1", false)
	f(3, "b-keeper-4", false)
	f(3, "a-keeper-x-4", false)
	f(3, "4", false)
}

func TestFoundFleet(t *testing.T) {
	f := func(s pushdapi.Stats, want bool) {
		t.Helper()
		if err := foundFleet(&s); (err == nil) != want {
			t.Errorf("%+v, %+v: %v", s.Follow, s.Links, err)
		}
	}
	f(pushdapi.Stats{}, false)
	f(pushdapi.Stats{Follow: pushdapi.Follow{Connected: true}}, true)
	f(pushdapi.Stats{Links: []pushdapi.Link{{}, {Silent: true, Received: 1}}}, false)
	f(pushdapi.Stats{Links: []pushdapi.Link{{Silent: true}, {Received: 1}}}, true)
}

func TestStoreCanSpare(t *testing.T) {
	// f describes node a. Running lists the nodes with a replica, and inSync the replicas that keep up.
	f := func(running, inSync, want string) {
		t.Helper()
		s := pushdapi.Stats{Node: "a", Inbox: &pushdapi.Inbox{}}
		for node := range strings.FieldsSeq(running) {
			s.Inbox.Stores = append(s.Inbox.Stores, pushdapi.Store{Node: node})
		}
		if strings.Contains(running, "a") {
			s.StoreDisk = &pushdapi.StoreDisk{}
		}
		if inSync != "" {
			s.Inbox.State = &pushdapi.StoreState{}
			for _, node := range []string{"a", "b", "c"} {
				s.Inbox.State.Replicas = append(s.Inbox.State.Replicas, pushdapi.ReplicaState{Node: node, InSync: strings.Contains(inSync, node)})
			}
		}
		if got := fmt.Sprint(storeCanSpare(&s)); !strings.Contains(got, want) {
			t.Errorf("running %q, in sync %q: %s, want %s", running, inSync, got, want)
		}
	}
	f("a b c", "a b c", "<nil>")
	f("a b c", "b c", "<nil>")
	f("a b c", "a b", "on c is not in sync")
	f("a b", "a b", "on c is not in sync")
	f("a b c", "", "no leader")
	f("a", "", "<nil>")
	f("b c", "b", "<nil>")
}

func TestRetryReportsTheCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cause, calls := errors.New("cause"), 0
		err := retry(t.Context(), time.Minute, func(ctx context.Context) error {
			if calls++; calls == 1 {
				return cause
			}
			<-ctx.Done()
			return ctx.Err()
		})
		if !errors.Is(err, cause) {
			t.Error(err)
		}
	})
}

func TestRolloutWaitsForAnUnreadyKeeper(t *testing.T) {
	// In f, a letter is a voter: healthy (h), down (d) or unknown (?). The last one stops, and all recover at 5 min.
	f := func(before string, hold, want time.Duration, ok bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := holdKeeper(t.Context(), 30*time.Second, hold, func(context.Context) error {
				var members []keeperapi.Member
				for i, state := range before {
					members = append(members, keeperapi.Member{ID: fmt.Sprint(i), Voter: true, Known: state != '?', OK: state == 'h' || time.Since(began) >= 5*time.Minute})
				}
				return keepersCanSpare(members, fmt.Sprint(len(before)-1))
			})
			if got := time.Since(began); got != want || (err == nil) != ok {
				t.Errorf("%s: %v after %s", before, err, got)
			}
		})
	}
	f("hhh", time.Hour, 0, true)
	f("hhd", time.Hour, 0, true)
	f("dhh", time.Hour, 5*time.Minute, true)
	f("dhh", time.Minute, time.Minute, false)
	f("dhh", 0, 0, true)
	f("dhhhh", time.Hour, 0, true)
	f("ddhhh", time.Hour, 5*time.Minute, true)
	f("hh", time.Hour, 0, true)
	f("???", time.Hour, 30*time.Second, false)
}
