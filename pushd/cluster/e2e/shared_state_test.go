//go:build e2e

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testdelivery"
	"github.com/pushfleet/pushfleet/internal/testsupport/testlan"
)

// sharedState changes each kind of shared state through each node during one round of faults. Every round has names
// of its own, so that a later change cannot hide a lost one.
type sharedState struct {
	*crowd
	ctx      context.Context // ends the residents
	end      context.CancelFunc
	items    []*sharedItem
	changing sync.WaitGroup
}

// sharedItem is an item that gets one change.
type sharedItem struct {
	testdelivery.Item
	entry  int
	value  string
	change func() testdelivery.Outcome
	read   func(node int) (string, error)
}

// newSharedState sets the initial values. The fleet must be healthy.
func newSharedState(c *crowd, round int) *sharedState {
	s := &sharedState{crowd: c}
	s.ctx, s.end = context.WithCancel(c.fleet.t.Context())
	for entry := range c.fleet.nodes {
		suffix := fmt.Sprintf("-%d-%d", round, entry)
		s.addBan("ban"+suffix, entry, false)
		s.addBan("lifted-ban"+suffix, entry, true)
		s.addRemoval("removal"+suffix, entry)
		s.addLastValue("last-value"+suffix, entry, `"new"`)
		s.addLastValue("cleared-value"+suffix, entry, "null")
		s.addMemberList("room:list"+suffix, entry)
		s.addAck("ack"+suffix, entry)
	}
	s.converge()
	return s
}

func (s *sharedState) add(name string, entry int, initial, value string) *sharedItem {
	item := &sharedItem{Item: testdelivery.Item{Name: name, Initial: initial}, entry: entry, value: value}
	s.items = append(s.items, item)
	return item
}

// change starts all changes. converge waits for them.
func (s *sharedState) change() {
	for _, item := range s.items {
		s.changing.Go(func() {
			r := testdelivery.Request{Entries: []int{item.entry}, Sent: s.monitor.now()}
			r.Outcome = item.change()
			r.Answered = s.monitor.now()
			item.Changes = []testdelivery.Change{{Request: r, Value: item.value}}
		})
	}
}

// converge fails the test unless the nodes come to agree on a permitted value of each item.
func (s *sharedState) converge() {
	s.changing.Wait()
	open := slices.Clone(s.items)
	for end := time.Now().Add(testlan.Patience); ; <-time.After(200 * time.Millisecond) {
		last := time.Now().After(end)
		open = slices.DeleteFunc(open, func(item *sharedItem) bool {
			problems := s.problems(item)
			if last && len(problems) > 0 {
				s.fleet.t.Error(problems[0])
			}
			return last || len(problems) == 0
		})
		if len(open) == 0 {
			return
		}
	}
}

func (s *sharedState) problems(item *sharedItem) []string {
	item.Readings = nil
	for node := range s.fleet.nodes {
		value, err := item.read(node)
		if err != nil {
			value = err.Error()
		}
		item.Readings = append(item.Readings, value)
	}
	h := testdelivery.History{Nodes: len(s.fleet.nodes), Failures: s.monitor.observed()}
	return h.CheckState(item.Item).Problems
}

func (s *sharedState) api(node int) *pushdapi.Client { return s.fleet.nodes[node].api }

func outcomeOf(err error, complete bool) testdelivery.Outcome {
	switch {
	case err != nil:
		return testdelivery.Unknown
	case complete:
		return testdelivery.Success
	}
	return testdelivery.Partial
}

// insist repeats a request until it succeeds.
func (s *sharedState) insist(name string, request func() testdelivery.Outcome) {
	testlan.Eventually(s.fleet.t, name+" gets its initial value", func() bool { return request() == testdelivery.Success })
}

func (s *sharedState) send(entry int, m pushdapi.Send) testdelivery.Outcome {
	r, err := s.api(entry).Send(s.ctx, m)
	if err != nil || r.Pending > 0 {
		return testdelivery.Unknown
	}
	delete(r.Dropped, "duplicate")
	return outcomeOf(nil, len(r.Dropped) == 0)
}

// onEachNode connects a resident to each node.
func (s *sharedState) onEachNode(user string, groups []string, query string) (all []*resident) {
	for node := range s.fleet.nodes {
		all = append(all, s.fleet.reside(s.ctx, node, claims{"sub": user, "groups": groups}, query, s.dead))
	}
	return all
}

// addBan bans a user or lifts the ban. The value is the status of a login.
func (s *sharedState) addBan(user string, entry int, lift bool) {
	ban := func(length time.Duration) func() testdelivery.Outcome {
		return func() testdelivery.Outcome {
			k, err := s.api(entry).BarUser(s.ctx, user, length)
			return outcomeOf(err, len(k.UnansweredNodes) == 0)
		}
	}
	item := s.add(user, entry, "200", "403")
	item.change = ban(time.Hour)
	if lift {
		s.insist(user, item.change)
		item.Initial, item.value, item.change = item.value, item.Initial, ban(0)
	}
	client := http.Client{Timeout: askMax, Transport: &http.Transport{DisableKeepAlives: true}}
	item.read = func(node int) (string, error) {
		response, err := client.Get("http://" + s.fleet.nodes[node].addr + "/connect?token=" + s.fleet.sign(claims{"sub": user}))
		if err != nil {
			return "", err
		}
		return fmt.Sprint(response.StatusCode), response.Body.Close()
	}
}

// addRemoval removes a user, who is connected to every node, from the group with the same name.
func (s *sharedState) addRemoval(name string, entry int) {
	s.onEachNode(name, []string{name}, "")
	item := s.add(name, entry, "member", "removed")
	item.change = func() testdelivery.Outcome {
		m, err := s.api(entry).RemoveMember(s.ctx, name, name)
		return outcomeOf(err, len(m.UnansweredNodes) == 0)
	}
	item.read = func(node int) (string, error) {
		user, err := s.api(node).User(s.ctx, name)
		switch {
		case err != nil || len(user.Sessions) == 0:
			return "offline", err
		case slices.ContainsFunc(user.Sessions, func(c pushdapi.UserConn) bool { return slices.Contains(c.Groups, name) }):
			return "member", nil
		}
		return "removed", nil
	}
}

// addLastValue replaces or clears the last value of a group.
func (s *sharedState) addLastValue(group string, entry int, value string) {
	retain := func(data string) func() testdelivery.Outcome {
		return func() testdelivery.Outcome {
			return s.send(entry, pushdapi.Send{Group: group, Retain: true, Data: []byte(data)})
		}
	}
	item := s.add(group, entry, `"old"`, value)
	s.insist(group, retain(item.Initial))
	item.change = retain(value)
	item.read = func(node int) (string, error) { return s.fleet.lastValue(node, group) }
}

// lastValue returns the last value that a new client of a node gets, or "null".
func (f *fleet) lastValue(node int, group string) (string, error) {
	conn, err := dialSocketWithin(f.nodes[node].addr, "token="+f.sign(claims{"sub": group, "binds": []string{group}}), askMax)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	conn.t = f.t
	_ = conn.SetReadDeadline(time.Now().Add(askMax))
	for {
		text, err := conn.read()
		var frame struct {
			Type     string
			Retained bool
			Data     json.RawMessage
		}
		if err == nil {
			err = json.Unmarshal(text, &frame)
		}
		switch {
		case err != nil || frame.Retained:
			return string(frame.Data), err
		case frame.Type == "no_last":
			return "null", nil
		case frame.Type == "hello":
			conn.say(`{"type":"bind","group":%q,"last":true}`, group)
		}
	}
}

// addMemberList has one member leave a presence group, and another one join. The members API and the frames must agree.
func (s *sharedState) addMemberList(group string, entry int) {
	watchers := s.onEachNode("watcher", []string{group}, "&subscribe="+group+"&members="+group)
	enter := func(user string) *resident {
		return s.fleet.reside(s.ctx, entry, claims{"sub": user, "groups": []string{group}}, "", s.dead)
	}
	early := enter("early")
	item := s.add(group, entry, "early watcher", "late watcher")
	item.change = func() testdelivery.Outcome {
		early.leave()
		enter("late")
		return testdelivery.Success
	}
	item.read = func(node int) (string, error) {
		list, err := s.api(node).Members(s.ctx, group, "", 10)
		if err != nil {
			return "", err
		}
		var users []string
		for _, m := range list.Members {
			users = append(users, m.User)
		}
		frames := watchers[node].memberList()
		if strings.Join(users, " ") != frames {
			return "", fmt.Errorf("%v in the API but [%s] in the frames", users, frames)
		}
		return frames, nil
	}
}

// addAck acknowledges two stored messages. A client of another node then acknowledges only the first, which must not
// bring the second back. The value is the number of waiting messages.
func (s *sharedState) addAck(user string, entry int) {
	for _, event := range []string{"first", "second"} {
		s.insist(user, func() testdelivery.Outcome {
			return s.send(entry, pushdapi.Send{User: user, ID: event, Event: event, Class: "stored", Data: []byte("1")})
		})
	}
	devices := s.onEachNode(user, nil, "&resume=1")
	testlan.Eventually(s.fleet.t, "the devices of "+user+" have both messages", func() bool {
		return !slices.ContainsFunc(devices, func(r *resident) bool { return len(r.look().positions) < 2 })
	})
	item := s.add(user, entry, "2", "0")
	item.change = func() testdelivery.Outcome {
		if !devices[entry].ack("second") {
			return testdelivery.Unknown
		}
		devices[(entry+1)%len(devices)].ack("first")
		return testdelivery.Success
	}
	item.read = func(node int) (string, error) {
		waiting, err := s.api(node).Messages(s.ctx, user)
		if err != nil {
			return "", err
		}
		return fmt.Sprint(waiting.Count), nil
	}
}
