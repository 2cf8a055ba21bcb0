package publish

import (
	"bytes"
	"context"
	"encoding/json"
	"hash/fnv"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/pushdapi"
)

// Others are the other nodes of the fleet, who are asked what this one cannot know.
type Others interface {
	// Ask puts a question to all of them. silent are those that do not answer in time.
	Ask(ctx context.Context, question string) (answers map[string][]byte, silent []string)
	// AskOne puts it to one; nil is no answer.
	AskOne(ctx context.Context, node, question string) []byte
}

// fromNode is the key of contexts in which another node asks, for itself alone.
type fromNode struct{}

func asksForItself(r *http.Request) bool { return r.Context().Value(fromNode{}) != nil }

// everywhere puts a request to all other nodes, and gives add what each answers. It
// returns those that have not.
func everywhere[T any](p *Publisher, r *http.Request, add func(*T)) (silent []string) {
	if p.Others == nil || asksForItself(r) {
		return nil
	}
	answers, silent := p.Others.Ask(r.Context(), r.Method+" "+r.URL.RequestURI())
	for _, node := range slices.Sorted(maps.Keys(answers)) {
		a := new(T)
		if json.Unmarshal(answers[node], a) != nil {
			silent = append(silent, node)
			continue
		}
		add(a)
	}
	slices.Sort(silent)
	return silent
}

// Answer is what this node alone says to a question of another; nil if it cannot.
func (p *Publisher) Answer(ctx context.Context, question string) []byte {
	method, uri, _ := strings.Cut(question, " ")
	if method == questionRoll {
		return p.rollPage(uri)
	}
	return p.serveItself(context.WithValue(ctx, fromNode{}, true), method, uri)
}

// serveItself is the answer to a call without a body, if that is 200.
func (p *Publisher) serveItself(ctx context.Context, method, uri string) []byte {
	r, err := http.NewRequestWithContext(ctx, method, uri, http.NoBody)
	if err != nil {
		return nil
	}
	a := &said{header: http.Header{}}
	// Messages go other ways.
	serveOne(a, r, slices.DeleteFunc(p.routes(), func(t route) bool { return !strings.Contains(t.path, "{") }))
	if a.status != http.StatusOK {
		return nil
	}
	return a.body.Bytes()
}

// said is an answer that goes to a node.
type said struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (s *said) Header() http.Header         { return s.header }
func (s *said) WriteHeader(status int)      { s.status = status }
func (s *said) Write(b []byte) (int, error) { return s.body.Write(b) }

// roll is what nodes tell each other of the members of a group: with the hashes of
// all, since a user may have connections to several.
type roll struct {
	pushdapi.Members
	Hashes []uint64 `json:"hashes,omitempty"`
}

// hashesMax bounds those of one node. With more, who is on several nodes is counted on
// each.
const hashesMax = 150_000

func hashesOf(users map[string]int) []uint64 {
	if len(users) > hashesMax {
		return nil
	}
	all := make([]uint64, 0, len(users))
	for user := range users {
		h := fnv.New64a()
		_, _ = h.Write([]byte(user)) // never fails
		all = append(all, h.Sum64())
	}
	return all
}

// addMembers adds what other nodes know of a group to the members on this one.
func (p *Publisher) addMembers(r *http.Request, m *pushdapi.Members, users map[string]int, n int) {
	page := map[string]int{}
	for _, u := range m.Members {
		page[u.User] = u.Connections
	}
	all, exact := map[uint64]struct{}{}, true
	count := func(hashes []uint64, of int) {
		exact = exact && len(hashes) == of
		for _, h := range hashes {
			all[h] = struct{}{}
		}
	}
	elsewhere := 0
	m.UnansweredNodes = everywhere(p, r, func(o *roll) {
		if o.Count == 0 {
			return
		}
		if elsewhere == 0 {
			count(hashesOf(users), len(users))
		}
		elsewhere += o.Count
		count(o.Hashes, o.Count)
		m.Connections += o.Connections
		m.More = m.More || o.More
		for _, u := range o.Members.Members {
			page[u.User] += u.Connections
		}
	})
	if elsewhere == 0 {
		return
	}
	if m.Count += elsewhere; exact {
		m.Count = len(all)
	}
	names := slices.Sorted(maps.Keys(page))
	m.More = m.More || len(names) > n
	m.Members = m.Members[:0]
	for _, user := range names[:min(n, len(names))] {
		m.Members = append(m.Members, pushdapi.Member{User: user, Connections: page[user]})
	}
}
