package backend

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/client/publish"
	"github.com/pushfleet/pushfleet/internal/text/jsontext"
)

// API calls the server API of a node. Each call is one request, without retries. A refusal by the node
// is a *publish.Error.
type API struct {
	node    string
	options publish.Options
	reports atomic.Int32 // calls of Report that are running
}

// NewAPI returns the API at an address such as http://127.0.0.1:7401.
func NewAPI(node string, o publish.Options) *API {
	return &API{node: strings.TrimRight(node, "/"), options: o}
}

// Broadcast sends a message to everybody, or to its Group.
func (a *API) Broadcast(ctx context.Context, m publish.Message) (publish.Result, error) {
	return call[publish.Result](ctx, a, request{method: http.MethodPost, path: []string{"broadcast"}, body: fields(m), names: namesOf(m)})
}

// User reports whether a user is connected, and how.
func (a *API) User(ctx context.Context, user string) (User, error) {
	return call[User](ctx, a, request{path: []string{"users", user}})
}

// Online returns those of up to 1,000 users who are connected. It costs much less than User.
func (a *API) Online(ctx context.Context, users ...string) (Online, error) {
	body := map[string][]string{"users": append([]string{}, users...)}
	return call[Online](ctx, a, request{method: http.MethodPost, path: []string{"online"}, body: body, names: users})
}

// Report forwards the body of a request to a client's report URL. user is whom your own session names, or empty; a report
// without a user can raise only a notice. While 16 calls are running, further reports are dropped with an error.
func (a *API) Report(ctx context.Context, user string, body io.Reader) error {
	const runningMax, bytesMax = 16, 1 << 10
	text, err := io.ReadAll(io.LimitReader(body, bytesMax))
	if err != nil {
		return err
	}
	defer a.reports.Add(-1)
	if a.reports.Add(1) > runningMax {
		return errors.New("too many reports are being forwarded")
	}
	_, err = call[struct{}](ctx, a, request{method: http.MethodPost, path: []string{"reports"}, query: url.Values{"user": {user}}, body: json.RawMessage(text)})
	return err
}

// Kick closes a user's connections.
func (a *API) Kick(ctx context.Context, user string) (Kicked, error) {
	return call[Kicked](ctx, a, request{method: http.MethodDelete, path: []string{"users", user, "sessions"}})
}

// Ban closes a user's connections and refuses new connections for a time. A duration of 0 lifts the ban.
func (a *API) Ban(ctx context.Context, user string, d time.Duration) (Kicked, error) {
	return call[Kicked](ctx, a, request{method: http.MethodDelete, path: []string{"users", user, "sessions"}, query: url.Values{"bar": {d.String()}}})
}

// EndLogin closes the connections whose token has a Claims.SID, and refuses such tokens until they have expired.
// d is their TTL; the nodes add a margin for clock skew. The user's other logins continue. A duration of 0 lifts the ban.
func (a *API) EndLogin(ctx context.Context, user, sid string, d time.Duration) (Kicked, error) {
	return call[Kicked](ctx, a, request{method: http.MethodDelete, path: []string{"users", user, "logins", sid}, query: url.Values{"bar": {d.String()}}})
}

// RevokeTokens says that a user's rights have changed. The nodes refuse the user's earlier tokens, and the user's clients
// reconnect with new ones.
func (a *API) RevokeTokens(ctx context.Context, user string) (Kicked, error) {
	return call[Kicked](ctx, a, request{method: http.MethodDelete, path: []string{"users", user, "tokens"}})
}

// RestoreTokens undoes RevokeTokens.
func (a *API) RestoreTokens(ctx context.Context, user string) (Kicked, error) {
	return call[Kicked](ctx, a, request{method: http.MethodPut, path: []string{"users", user, "tokens"}})
}

// LiftRemoval undoes RemoveMember for the user's earlier tokens. Unlike AddMember, it adds no connection to the group.
func (a *API) LiftRemoval(ctx context.Context, group, user string) (Moved, error) {
	return call[Moved](ctx, a, request{method: http.MethodDelete, path: []string{"groups", group, "removals", user}})
}

// Members lists up to 1,000 users of a group whose names sort after a name, which may be empty.
func (a *API) Members(ctx context.Context, group, after string) (Members, error) {
	return call[Members](ctx, a, request{path: []string{"groups", group, "members"}, query: url.Values{"after": {after}}})
}

// AddMember adds a user's current and future connections to a group.
func (a *API) AddMember(ctx context.Context, group, user string) (Moved, error) {
	return call[Moved](ctx, a, request{method: http.MethodPut, path: []string{"groups", group, "members", user}})
}

// RemoveMember removes a user from a group, and ends their follow. A later token that names the group admits them again.
func (a *API) RemoveMember(ctx context.Context, group, user string) (Moved, error) {
	return call[Moved](ctx, a, request{method: http.MethodDelete, path: []string{"groups", group, "members", user}})
}

// Follows returns the groups to which a user has a durable subscription.
func (a *API) Follows(ctx context.Context, user string) ([]string, error) {
	return a.follows(ctx, http.MethodGet, "users", user, "groups")
}

// Follow gives a user a durable subscription to a group, and returns all such groups of the user.
func (a *API) Follow(ctx context.Context, user, group string) ([]string, error) {
	return a.follows(ctx, http.MethodPut, "users", user, "groups", group)
}

// Unfollow undoes Follow.
func (a *API) Unfollow(ctx context.Context, user, group string) ([]string, error) {
	return a.follows(ctx, http.MethodDelete, "users", user, "groups", group)
}

// SetFollow is Follow or Unfollow with the whole response, which names the nodes that may not have applied the change.
func (a *API) SetFollow(ctx context.Context, user, group string, follow bool) (Followed, error) {
	method := http.MethodDelete
	if follow {
		method = http.MethodPut
	}
	return call[Followed](ctx, a, request{method: method, path: []string{"users", user, "groups", group}})
}

// FollowAll makes a user follow up to 256 further groups in one write. It adds all of them, or none.
func (a *API) FollowAll(ctx context.Context, user string, groups ...string) (Followed, error) {
	body := map[string][]string{"groups": append([]string{}, groups...)}
	return call[Followed](ctx, a, request{method: http.MethodPost, path: []string{"users", user, "groups"}, body: body, names: groups})
}

func (a *API) follows(ctx context.Context, method string, path ...string) ([]string, error) {
	response, err := call[Followed](ctx, a, request{method: method, path: path})
	return response.Groups, err
}

// UserMessages returns the stored messages after a Seq that a user has not acknowledged.
func (a *API) UserMessages(ctx context.Context, user string, after uint64) (Messages, error) {
	return call[Messages](ctx, a, request{path: []string{"users", user, "messages"}, query: afterSeq(after)})
}

// GroupMessages returns a group's stored messages after a Seq, the oldest first.
func (a *API) GroupMessages(ctx context.Context, group string, after uint64) (Messages, error) {
	return call[Messages](ctx, a, request{path: []string{"groups", group, "messages"}, query: afterSeq(after)})
}

// GroupMessagesBefore returns a group's last n stored messages before a Seq, or its newest n if before is 0. They come
// oldest first. n is at most 1,000, and a page of large messages has fewer.
func (a *API) GroupMessagesBefore(ctx context.Context, group string, before uint64, n int) (Messages, error) {
	return call[Messages](ctx, a, request{path: []string{"groups", group, "messages"}, query: beforeSeq(before, n)})
}

// UserMessagesBefore is like GroupMessagesBefore, and includes the messages that the user has acknowledged.
func (a *API) UserMessagesBefore(ctx context.Context, user string, before uint64, n int) (Messages, error) {
	return call[Messages](ctx, a, request{path: []string{"users", user, "messages"}, query: beforeSeq(before, n)})
}

func beforeSeq(seq uint64, n int) url.Values {
	query := url.Values{"n": {strconv.Itoa(n)}}
	if seq != 0 {
		query.Set("before", strconv.FormatUint(seq, 10))
	}
	return query
}

func afterSeq(seq uint64) url.Values {
	if seq == 0 {
		return nil
	}
	return url.Values{"after": {strconv.FormatUint(seq, 10)}}
}

// Delete makes messages unreadable on all nodes, without a gap. Clients get a call of OnDelete.
func (a *API) Delete(ctx context.Context, d Deletion) (Coverage, error) {
	return call[Coverage](ctx, a, request{method: http.MethodPost, path: []string{"delete"}, body: d, names: []string{d.User, d.Group, d.Prefix, d.ID}})
}

// Erase makes all data of up to 1,000 users unreadable, including the messages whose From is one of them, and
// refuses their earlier tokens.
func (a *API) Erase(ctx context.Context, users ...string) (Erased, error) {
	return call[Erased](ctx, a, request{method: http.MethodPost, path: []string{"erase"}, body: map[string]any{"users": users}, names: users})
}

// ErasePrefix is Erase for all users whose names begin with a prefix, such as "acme:". It does not count their messages.
func (a *API) ErasePrefix(ctx context.Context, prefix string) (Erased, error) {
	return call[Erased](ctx, a, request{method: http.MethodPost, path: []string{"erase"}, body: map[string]any{"prefix": prefix, "all": true}, names: []string{prefix}})
}

// Wiped reports how far deleted data is gone from the disks.
func (a *API) Wiped(ctx context.Context) (Wiped, error) {
	return call[Wiped](ctx, a, request{path: []string{"wipe"}})
}

// StartJob sends a message to rate users a second: to its Users, to its Group, or else to everybody who
// is connected. The message's ID is also the job's.
func (a *API) StartJob(ctx context.Context, m publish.Message, rate float64) (Job, error) {
	body := fields(m)
	body["rate"] = rate
	return call[Job](ctx, a, request{method: http.MethodPost, path: []string{"jobs"}, body: body, names: namesOf(m)})
}

// Jobs returns the running jobs and the most recent finished jobs.
func (a *API) Jobs(ctx context.Context) ([]Job, error) {
	response, err := call[struct{ Jobs []Job }](ctx, a, request{path: []string{"jobs"}})
	return response.Jobs, err
}

// Job returns the progress of a job.
func (a *API) Job(ctx context.Context, id string) (Job, error) {
	return call[Job](ctx, a, request{path: []string{"jobs", id}})
}

// ChangeJob pauses, resumes or cancels a job, or changes its rate.
func (a *API) ChangeJob(ctx context.Context, id string, change JobChange) (Job, error) {
	return call[Job](ctx, a, request{method: http.MethodPatch, path: []string{"jobs", id}, body: change})
}

// Dispatch returns the addresses to which a user should connect, in the order in which to try them.
func (a *API) Dispatch(ctx context.Context, user string) ([]string, error) {
	response, err := call[struct{ URLs []string }](ctx, a, request{path: []string{"dispatch"}, query: url.Values{"user": {user}}})
	return response.URLs, err
}

// fields returns the JSON fields of a message. An empty list of users or groups stays, because a message
// without a target goes to everybody.
func fields(m publish.Message) map[string]any {
	body := map[string]any{"data": m.Data}
	for name, value := range map[string]string{"user": m.User, "group": m.Group, "id": m.ID, "class": m.Class, "key": m.Key,
		"event": m.Event, "from": m.From, "except": m.Except} {
		if value != "" {
			body[name] = value
		}
	}
	if m.Users != nil {
		body["users"] = m.Users
	}
	if m.Groups != nil {
		body["groups"] = m.Groups
	}
	if m.Retain {
		body["retain"] = true
	}
	if m.AckTimeout != 0 {
		body["ack_timeout"] = m.AckTimeout.Seconds()
	}
	if !m.EventTime.IsZero() {
		body["event_time"] = m.EventTime.UnixMilli()
	}
	if m.TTL != 0 {
		body["ttl"] = m.TTL.Seconds()
	}
	return body
}

func namesOf(m publish.Message) []string {
	return slices.Concat([]string{m.User, m.Group, m.ID, m.Key, m.Event, m.From}, m.Users, m.Groups)
}

type request struct {
	method string   // GET if empty
	path   []string // segments after /v1, not yet escaped
	query  url.Values
	body   any
	names  []string // in the body
}

func call[T any](ctx context.Context, a *API, r request) (result T, _ error) {
	if err := jsontext.CheckNames(r.names); err != nil {
		return result, err
	}
	address := a.node + "/v1"
	for _, segment := range r.path {
		if segment == "" {
			return result, errors.New("the user, group or job name must not be empty")
		}
		address += "/" + strings.ReplaceAll(url.PathEscape(segment), ".", "%2E") // or ".." would name another route
	}
	var body io.Reader
	if r.body != nil {
		text, err := json.Marshal(r.body)
		if err != nil {
			return result, err
		}
		body = bytes.NewReader(text)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, address, body)
	if err != nil {
		return result, err
	}
	req.URL.RawQuery = r.query.Encode()
	req.Header.Set("Content-Type", "application/json")
	if a.options.Token != nil {
		token, err := a.options.Token(ctx)
		if err != nil {
			return result, fmt.Errorf("get the API token: %w", err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	transport := a.options.Transport
	if transport == nil {
		transport = http.DefaultTransport
	}
	response, err := transport.RoundTrip(req)
	if err != nil {
		return result, fmt.Errorf("%s %s: %w", req.Method, req.URL.Redacted(), err)
	}
	defer response.Body.Close()
	defer io.CopyN(io.Discard, response.Body, 4<<10) // the connection is reused only after the end of the body
	if response.StatusCode == http.StatusOK {
		err = json.NewDecoder(response.Body).Decode(&result)
		return result, err
	}
	var refusal struct{ Code, Error string }
	if json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&refusal) != nil || refusal.Code == "" || refusal.Error == "" {
		return result, fmt.Errorf("unexpected response %s: not from pushd; check the URL and any proxy", response.Status)
	}
	return result, &publish.Error{Code: refusal.Code, Message: refusal.Error}
}
