package pusher

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/redact"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol/pusher"
	"github.com/pushfleet/pushfleet/pushd/message/webhook"
)

// returnGrace is how long a channel stays occupied, and a member present, after the last connection has left. A
// page that reloads causes no webhook.
const returnGrace = 3 * time.Second

// closeTimeout is how long a stopping node waits for its back ends.
const closeTimeout = 5 * time.Second

// WebhookConfig is what NewWebhooks needs.
type WebhookConfig struct {
	Apps     *pusher.Apps
	BytesMax func() int64         // of the events that wait for one application
	RetryMax func() time.Duration // for an event that the back end refuses
	Log      *slog.Logger
	// Fleet is told when a subject gets its first connection on this node or loses its last one, under a lock.
	// The one node for which that changes the state of the whole fleet then gets a call of Report, also if this
	// node crashes. Fleet returns false if this node is the whole fleet.
	Fleet func(subject string, present bool) bool
	// AwaitBackup, if set, is called before each request. It waits until the fleet would report a crash of this node.
	AwaitBackup func(context.Context)
	Transport   http.RoundTripper // nil: the default
}

// Webhooks sends the events of all applications. Its methods may be called from any goroutine, and only Close,
// Leave and HandOver wait.
type Webhooks struct {
	WebhookConfig
	ctx    context.Context
	cancel context.CancelFunc

	mu        sync.Mutex
	state     webhook.State        // of all queues; while they prepare, subjects come from the predecessor, which has reported them
	present   map[string]time.Time // subjects on this node, with the time at which they left, if they have
	leaving   []departure          // in order; those that have returned are still listed
	inherited []string             // subjects that were leaving in the predecessor
	queues    map[string]*queue    // by application
}

type departure struct {
	subject string
	at      time.Time
}

// A subject is an occupied channel or a member of a channel: a marker and the group, then for a member a marker
// and the user. No user's name has the marker, so the fleet can track subjects as it tracks users who are online.
const marker = "\x01"

// IsSubject reports whether a name that the fleet reports is for Report.
func IsSubject(name string) bool { return strings.HasPrefix(name, marker) }

// NewWebhooks returns Webhooks that send nothing until Start.
func NewWebhooks(c WebhookConfig) *Webhooks {
	w := &Webhooks{WebhookConfig: c, present: map[string]time.Time{}, queues: map[string]*queue{}}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	return w
}

// Start begins to report and to send, until Close or Leave.
func (w *Webhooks) Start() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, subject := range w.inherited {
		if _, back := w.present[subject]; !back {
			w.depart(subject)
		}
	}
	w.inherited = nil
	w.setState(webhook.Serving)
}

// GroupTurn says that a group has its first member on this node, or none any more.
func (w *Webhooks) GroupTurn(group string, present bool) {
	if app, _ := w.Apps.Channel(group); app != nil {
		w.turn(marker+group, present, app.Wants(pusher.HookOccupied) || app.Wants(pusher.HookVacated))
	}
}

// MemberTurn says that a member of a group has their first connection on this node, or none any more.
func (w *Webhooks) MemberTurn(group, member string, present bool) {
	if app, channel := w.Apps.Channel(group); channel.Presence() {
		w.turn(marker+group+marker+member, present, app.Wants(pusher.HookMemberAdded) || app.Wants(pusher.HookMemberRemoved))
	}
}

func (w *Webhooks) turn(subject string, present, wanted bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, known := w.present[subject]
	switch {
	case !known && !(present && wanted):
	case present:
		if w.present[subject] = (time.Time{}); !known && w.state != webhook.Preparing {
			w.changed(subject, true)
		}
	case w.state == webhook.Preparing:
		delete(w.present, subject)
	default:
		w.depart(subject)
	}
}

func (w *Webhooks) depart(subject string) {
	now := time.Now()
	w.present[subject], w.leaving = now, append(w.leaving, departure{subject, now})
}

// Expire reports the departures that are older than the grace. Call it about once a second.
func (w *Webhooks) Expire() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state == webhook.Serving {
		w.expire(returnGrace)
	}
}

func (w *Webhooks) expire(grace time.Duration) {
	for ; len(w.leaving) > 0 && time.Since(w.leaving[0].at) >= grace; w.leaving = w.leaving[1:] {
		if d := w.leaving[0]; w.present[d.subject].Equal(d.at) {
			delete(w.present, d.subject)
			w.changed(d.subject, false)
		}
	}
}

func (w *Webhooks) changed(subject string, present bool) {
	if !w.Fleet(subject, present) {
		w.report(subject, present)
	}
}

// Subjects returns the subjects for which Fleet was last told that they are present.
func (w *Webhooks) Subjects() (all []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for subject := range w.present {
		all = append(all, subject)
	}
	return append(all, w.inherited...)
}

// Report queues the event for a subject that has appeared in the whole fleet, or is gone from it.
func (w *Webhooks) Report(subject string, present bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.report(subject, present)
}

func (w *Webhooks) report(subject string, present bool) {
	group, member, isMember := strings.Cut(subject[len(marker):], marker)
	app, channel := w.Apps.Channel(group)
	e := pusher.HookEvent{Name: pusher.HookVacated, Channel: channel, UserID: pusher.Unqualify(member)}
	switch {
	case app == nil:
		return
	case isMember && present:
		e.Name = pusher.HookMemberAdded
	case isMember:
		e.Name = pusher.HookMemberRemoved
	case present:
		e.Name = pusher.HookOccupied
	}
	w.add(app, e)
}

// Add queues an event, if the application wants it.
func (w *Webhooks) Add(app *pusher.App, e pusher.HookEvent) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.add(app, e)
}

// Figures returns the metrics of an application's webhook, or nil if it has none.
func (w *Webhooks) Figures(name string) *pushdapi.Events {
	app := w.Apps.ByName(name)
	if app == nil || app.WebhookURL == "" {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	q := w.queueOf(name)
	stats := q.Snapshot()
	if first := q.all.Front(); first != nil {
		stats.Oldest = time.Since(first.Value.(*queued).at)
	} else {
		stats.Failing = ""
	}
	return stats.Figures(redact.Webhook(app.WebhookURL))
}

// Close reports all departures and sends the remaining events, until ctx is done. It waits for no retry.
func (w *Webhooks) Close(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, w.cancel)()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.expire(0)
	w.setState(webhook.Closing)
	w.awaitRequests()
	w.cancel()
	for name, q := range w.queues {
		q.sender.Disconnect()
		if q.all.Len() > 0 {
			w.Log.Error("discarding webhook events that the back end has not accepted", "app", name, "events", q.all.Len())
		}
	}
}

func (w *Webhooks) setState(s webhook.State) {
	w.state = s
	for _, q := range w.queues {
		q.SetState(s)
	}
}

// awaitRequests returns when no request is running. The caller holds the lock.
func (w *Webhooks) awaitRequests() {
	for _, q := range slices.Collect(maps.Values(w.queues)) { // the map can grow during the wait
		q.AwaitRequests()
	}
}
