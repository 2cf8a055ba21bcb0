package api

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
)

// groupsPageMax keeps one node's part of a list within the size of a response between nodes.
const groupsPageMax = 2000

// serveGroups lists the groups that have members on any node, as far as the caller's token covers them.
func (p *Server) serveGroups(w http.ResponseWriter, r *http.Request, _ names) {
	query := r.URL.Query()
	for name := range query {
		if name != "prefix" && name != "after" && name != "n" {
			refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("unknown parameter %.40q: use prefix, after and n", name))
			return
		}
	}
	n, ok := rowsOf(w, r, membersUsual, ", and pass the last name as after= to get the next page")
	if !ok {
		return
	}
	prefix, after := query.Get("prefix"), query.Get("after")
	if isFromNode(r) {
		answer(w, http.StatusOK, p.groupsHere(prefix, after, n))
		return
	}
	grant, all := access.From(r.Context()), pushdapi.Groups{Groups: []pushdapi.GroupSize{}}
	for more := true; more && len(all.Groups) <= n && r.Context().Err() == nil; {
		page := p.groupsPage(r.Context(), prefix, after)
		for _, g := range page.Groups {
			if after = g.Group; grant == nil || grant.Group(g.Group) {
				all.Groups = append(all.Groups, g)
			}
		}
		more, all.UnansweredNodes = page.More, append(all.UnansweredNodes, page.UnansweredNodes...)
	}
	all.UnansweredNodes = slices.Compact(slices.Sorted(slices.Values(all.UnansweredNodes)))
	all.More, all.Groups = len(all.Groups) > n, all.Groups[:min(n, len(all.Groups))]
	answer(w, http.StatusOK, all)
}

// groupsPage returns the next groups of all nodes.
func (p *Server) groupsPage(ctx context.Context, prefix, after string) pushdapi.Groups {
	sizes, more := map[string]int64{}, false
	add := func(part *pushdapi.Groups) {
		for _, g := range part.Groups {
			sizes[g.Group] += g.Connections
		}
		more = more || part.More
	}
	add(new(p.groupsHere(prefix, after, groupsPageMax)))
	query := url.Values{"prefix": {prefix}, "after": {after}, "n": {strconv.Itoa(groupsPageMax)}}
	question := &http.Request{Method: http.MethodGet, URL: &url.URL{Path: "/v1/groups", RawQuery: query.Encode()}}
	silent := everywhere(p, question.WithContext(ctx), add)
	page := firstGroups(sizes, groupsPageMax)
	page.More, page.UnansweredNodes = page.More || more, silent
	return page
}

func (p *Server) groupsHere(prefix, after string, n int) pushdapi.Groups {
	sizes := map[string]int64{}
	p.broker.Router.GroupSizes(func(name string, members int64) {
		if name > after && strings.HasPrefix(name, prefix) {
			sizes[name] = members
		}
	})
	return firstGroups(sizes, n)
}

func firstGroups(sizes map[string]int64, n int) pushdapi.Groups {
	page := pushdapi.Groups{More: len(sizes) > n}
	for _, name := range slices.Sorted(maps.Keys(sizes))[:min(n, len(sizes))] {
		page.Groups = append(page.Groups, pushdapi.GroupSize{Group: name, Connections: sizes[name]})
	}
	return page
}

func (p *Server) servePolicy(w http.ResponseWriter, _ *http.Request, n names) {
	policy := p.broker.Router.PolicyOf(n.group)
	shown := pushdapi.GroupPolicy{Group: n.group, Pattern: policy.Pattern, History: policy.History, Presence: policy.Presence, Public: policy.Public,
		MessagesMax: policy.MessagesMax, AgeMaxSeconds: policy.AgeMax.Seconds(), Retain: "memory", RetainTTLSeconds: policy.RetainTTL.Seconds()}
	if policy.RetainStored {
		shown.Retain = "stored"
	}
	answer(w, http.StatusOK, shown)
}

// serveLast needs no other node, because each has all last values.
func (p *Server) serveLast(w http.ResponseWriter, r *http.Request, n names) {
	if p.AwaitRevocations != nil {
		p.AwaitRevocations(r.Context())
	}
	last := pushdapi.LastValue{Group: n.group}
	if v, ok := p.broker.Router.Retained.Get(n.group); ok {
		last.Message = &pushdapi.RetainedMessage{Time: v.Stamp / 1000, Expires: v.Expires.UTC().Truncate(time.Millisecond)}
		_ = json.Unmarshal(append([]byte{'{'}, v.Tail...), last.Message) // a node has encoded it
	}
	answer(w, http.StatusOK, last)
}
