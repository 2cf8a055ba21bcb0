package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"hash/fnv"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Others sends requests to the other nodes of the fleet.
type Others interface {
	// Ask sends a request to all of them. silent lists the nodes that did not respond in time.
	Ask(ctx context.Context, question string) (answers map[string][]byte, silent []string)
	// AskOne sends a request to one node. It returns nil if there is no response.
	AskOne(ctx context.Context, node, question string) []byte
}

// fromNode is the context key of a request from another node, which is about this node only.
type fromNode struct{}

func isFromNode(r *http.Request) bool { return r.Context().Value(fromNode{}) != nil }

// everywhere repeats a request on all other nodes and calls add with each response. It returns the nodes that did
// not respond. For a kick, ban or removal, these include the dropped nodes that may still have clients.
func everywhere[T any](p *Server, r *http.Request, add func(*T)) (silent []string) {
	if p.Others == nil || isFromNode(r) {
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
	if r.Method == http.MethodDelete {
		silent = append(silent, p.Dropped()...)
	}
	slices.Sort(silent)
	return slices.Compact(silent)
}

// Answer returns the response to a request from another node, or nil if the request fails.
func (p *Server) Answer(ctx context.Context, question string) []byte {
	method, uri, _ := strings.Cut(question, " ")
	if method == questionRoll {
		return p.rollPage(uri)
	}
	response := p.serveItself(context.WithValue(ctx, fromNode{}, true), method, uri)
	if method != http.MethodGet && !p.broker.StillServes(ctx) { // the caller reports this node as unanswered
		return nil
	}
	return response
}

// serveItself serves a request without a body, and returns the response if its status is 200.
func (p *Server) serveItself(ctx context.Context, method, uri string) []byte {
	r, err := http.NewRequestWithContext(ctx, method, uri, http.NoBody)
	if err != nil {
		return nil
	}
	a := &memoryResponse{header: http.Header{}}
	serveOne(a, r, p.repeated)
	if a.status != http.StatusOK {
		return nil
	}
	return a.body.Bytes()
}

// memoryResponse is an http.ResponseWriter in memory.
type memoryResponse struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (s *memoryResponse) Header() http.Header         { return s.header }
func (s *memoryResponse) WriteHeader(status int)      { s.status = status }
func (s *memoryResponse) Write(b []byte) (int, error) { return s.body.Write(b) }

// roll is the members of a group as one node reports them to another. It has the hashes of all members, because a
// user may be connected to several nodes.
type roll struct {
	pushdapi.Members
	Hashes []uint64 `json:"hashes,omitempty"`
}

// hashesMax limits the hashes of one node. Beyond it, a user on several nodes is counted once for each.
const hashesMax = 150_000

// countedParameter tells the other nodes that the caller knows the number of members, and needs no hashes.
const countedParameter = "counted"

// ownParameter tells the other nodes that the caller has the group's presence list, and lacks only their connections.
const ownParameter = "own"

func wantsOwn(r *http.Request) bool { return isFromNode(r) && r.URL.Query().Has(ownParameter) }

func hashesOf(users []pushdapi.Member) []uint64 {
	if len(users) > hashesMax {
		return nil
	}
	all := make([]uint64, 0, len(users))
	for _, m := range users {
		h := fnv.New64a()
		_, _ = h.Write([]byte(m.User)) // never fails
		all = append(all, h.Sum64())
	}
	return all
}

// addMembers adds a group's members on the other nodes to those on this node.
func (p *Server) addMembers(r *http.Request, m *pushdapi.Members, here *memberList, n int) {
	counted, query := int(here.inFleet.Load()), r.URL.Query()
	query.Del(ownParameter)
	if p.broker.Router.Rosters.Has(m.Group) && !wantsConnected(r) {
		query.Set(ownParameter, "1")
		counted = cmp.Or(counted, len(here.members))
	}
	query.Del(countedParameter)
	if counted > 0 {
		query.Set(countedParameter, "1")
	}
	r = r.Clone(r.Context())
	r.URL.RawQuery = query.Encode()
	var others []*roll
	m.UnansweredNodes = everywhere(p, r, func(o *roll) {
		if o.Count == 0 {
			return
		}
		others = append(others, o)
		m.Connections += o.Connections
		merged := mergeMembers(m.Members, o.Members.Members)
		m.More = m.More || o.More || len(merged) > n
		m.Members = merged[:min(n, len(merged))]
	})
	switch {
	case len(others) == 0:
		return
	case !m.More && query.Get("after") == "":
		m.Count = len(m.Members)
	case counted > 0:
		m.Count = counted
	default:
		m.Count = countMembers(here.members, others)
	}
	if len(m.UnansweredNodes) == 0 {
		here.inFleet.Store(int64(m.Count))
	}
}

// mergeMembers joins two lists that are sorted by name. A user who is in both has the connections of both.
func mergeMembers(a, b []pushdapi.Member) []pushdapi.Member {
	merged := make([]pushdapi.Member, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		switch cmp.Compare(a[0].User, b[0].User) {
		case -1:
			merged = append(merged, a[0])
			a = a[1:]
		case 1:
			merged = append(merged, b[0])
			b = b[1:]
		default:
			merged = append(merged, pushdapi.Member{User: a[0].User, Connections: a[0].Connections + b[0].Connections})
			a, b = a[1:], b[1:]
		}
	}
	return append(append(merged, a...), b...)
}

// countMembers returns the number of different users on all nodes; see hashesMax.
func countMembers(here []pushdapi.Member, others []*roll) int {
	hashes, sum := hashesOf(here), len(here)
	for _, o := range others {
		hashes = append(hashes, o.Hashes...)
		sum += o.Count
	}
	if len(hashes) != sum {
		return sum
	}
	slices.Sort(hashes)
	return len(slices.Compact(hashes))
}
