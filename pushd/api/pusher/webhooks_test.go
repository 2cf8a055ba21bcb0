package pusher

import (
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/memory/handover"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

const (
	retryFor = 5 * time.Minute
	retryMax = webhook.PauseMax
)

// backEnd records the requests that it accepts, and refuses those that contain a word.
type backEnd struct {
	t       *testing.T
	mu      sync.Mutex
	refuses string
	got     []string
}

func (b *backEnd) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	var hook struct{ Events []pusher.HookEvent }
	if json.Unmarshal(body, &hook) != nil || r.Header.Get("X-Pusher-Signature") != pusher.Sign(testApp.Secrets[0], string(body)) {
		b.t.Errorf("%s with headers %v", body, r.Header)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.refuses != "" && strings.Contains(string(body), b.refuses) {
		return &http.Response{StatusCode: http.StatusInternalServerError, Status: "500", Body: http.NoBody}, nil
	}
	var events []string
	for _, e := range hook.Events {
		events = append(events, strings.TrimSpace(e.Name+" "+string(e.Channel)+" "+e.UserID))
	}
	b.got = append(b.got, strings.Join(events, ", "))
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
}

func (b *backEnd) refuse(word string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refuses = word
}

// expect lets time pass, and compares the new requests. Only those of one channel have an order.
func (b *backEnd) expect(w *Webhooks, after time.Duration, want ...string) {
	b.t.Helper()
	<-time.After(after)
	w.Expire()
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	byChannel := func(a, b string) int { return strings.Compare(strings.Fields(a)[1], strings.Fields(b)[1]) }
	slices.SortStableFunc(b.got, byChannel)
	slices.SortStableFunc(want, byChannel)
	if !slices.Equal(b.got, want) {
		b.t.Errorf("got %q, want %q", b.got, want)
	}
	b.got = nil
}

func newWebhooks(b *backEnd, edit func(*pusher.App)) *Webhooks {
	app, apps := testApp, new(pusher.Apps)
	if app.WebhookURL = "http://user:password@back.test/hook"; edit != nil {
		edit(&app)
	}
	apps.Set([]*pusher.App{&app})
	w := NewWebhooks(WebhookConfig{Apps: apps, BytesMax: func() int64 { return 1000 }, RetryMax: func() time.Duration { return retryFor },
		Log: slog.New(slog.DiscardHandler), Transport: b,
		Fleet: func(string, bool) bool { return false }})
	b.t.Cleanup(w.Leave)
	return w
}

func TestAReturnCancelsVacatedAndRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{t: t}
		w := newWebhooks(b, nil)
		w.Start()
		turn := func(present bool) {
			w.GroupTurn("shop:presence-a", present)
			w.MemberTurn("shop:presence-a", "shop:ann", present)
			w.GroupTurn("chat:a", present)
			w.GroupTurn("shop:no:channel", present)
			w.MemberTurn("shop:a", "shop:ann", present)
		}
		turn(true)
		b.expect(w, 0, "channel_occupied presence-a", "member_added presence-a ann")
		turn(false)
		b.expect(w, 2*time.Second)
		turn(true)
		turn(false)
		b.expect(w, 2*time.Second)
		b.expect(w, time.Second, "channel_vacated presence-a", "member_removed presence-a ann")
		turn(true)
		turn(false)
		w.Close(t.Context())
		b.expect(w, 0, "channel_occupied presence-a", "member_added presence-a ann", "channel_vacated presence-a", "member_removed presence-a ann")
	})
}

func TestAFailedEventHoldsBackOnlyItsChannel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{t: t, refuses: `"channel_occupied","channel":"bad"`}
		w := newWebhooks(b, nil)
		w.Start()
		w.Report(marker+"shop:bad", true)
		w.Report(marker+"shop:bad", false)
		w.Report(marker+"shop:good", true)
		b.expect(w, 10*time.Second, "channel_occupied good")
		if f := w.Figures("shop"); f.Queued != 2 || f.Failing != "responded with 500" || f.Retries < 2 || f.Retries > 5 || strings.Contains(f.To, "password") {
			t.Errorf("%+v", f)
		}
		b.refuse("")
		b.expect(w, retryMax, "channel_occupied bad", "channel_vacated bad")

		b.refuse("occupied")
		w.Report(marker+"shop:bad", true)
		w.Report(marker+"shop:bad", false)
		b.expect(w, retryFor-time.Second)
		b.expect(w, retryMax+time.Second, "channel_vacated bad")
		if f := w.Figures("shop"); f.Queued != 0 || f.Bytes != 0 || f.Failing != "" || f.Sent != 4 || f.DroppedBy["refused"] != 1 {
			t.Errorf("%+v", f)
		}
	})
}

func TestClientsCannotCrowdOutOtherEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{t: t}
		w := newWebhooks(b, func(a *pusher.App) {
			a.WebhookBatch, a.WebhookEvents = true, []string{pusher.HookCacheMiss, pusher.HookVacated}
		})
		for range 100 {
			w.Add(w.Apps.ByName("shop"), pusher.HookEvent{Name: pusher.HookCacheMiss, Channel: "cache-a"})
		}
		w.Report(marker+"shop:a", true)
		w.Report(marker+"shop:a", false)
		w.Start()
		const fit = 500 / len(`{"name":"cache_miss","channel":"cache-a"}`)
		b.expect(w, 0, strings.Repeat("cache_miss cache-a, ", fit)+"channel_vacated a")
		if f := w.Figures("shop"); f.DroppedBy["full"] != uint64(100-fit) {
			t.Errorf("%+v", f)
		}
	})
}

func TestAnUpgradeKeepsWaitingEventsAndDepartures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &backEnd{t: t, refuses: "waits"}
		old, successor := newWebhooks(b, nil), newWebhooks(b, nil)
		old.Start()
		for _, group := range []string{"shop:stays", "shop:leaves", "shop:waits"} {
			old.GroupTurn(group, true)
			successor.GroupTurn(group, true)
		}
		old.GroupTurn("shop:leaves", false)
		successor.GroupTurn("shop:leaves", false)
		b.expect(old, 0, "channel_occupied stays", "channel_occupied leaves")

		from, to, err := handover.Pair()
		if err != nil {
			t.Fatal(err)
		}
		defer from.Close()
		defer to.Close()
		if old.HandOver(from) != nil || from.Say(handover.KindEnd, nil) != nil {
			t.Fatal("cannot hand over")
		}
		for {
			kind, record, err := to.Next()
			if kind == handover.KindEnd {
				break
			}
			if err != nil || successor.TakeOver(record) != nil {
				t.Fatal("cannot take over", err)
			}
		}
		b.refuse("")
		b.expect(old, time.Minute)
		successor.Start()
		b.expect(successor, 0, "channel_occupied waits")
		b.expect(successor, returnGrace, "channel_vacated leaves")
	})
}
