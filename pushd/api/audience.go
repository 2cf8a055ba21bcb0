package api

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// questionRoll, followed by a cursor and a name prefix, requests a page of the users of a node.
const questionRoll = "ROLL"

type rollPage struct {
	Users []string `json:"users"`
	Next  uint64   `json:"next"`
}

func (p *Server) rollPage(where string) []byte {
	at, prefix, _ := strings.Cut(where, " ")
	cursor, _ := strconv.ParseUint(at, 10, 64) // else from the beginning
	var page rollPage
	page.Users, page.Next = p.broker.Users(prefix, cursor)
	text, _ := json.Marshal(page) // strings and a number
	return text
}

func silence(nodes ...string) error {
	return &pushdapi.Error{Status: http.StatusServiceUnavailable, Code: push.DropUnreachable.String(),
		Message: "cannot list the users connected to " + strings.Join(nodes, ", ") + ": try again when the node responds, or after the keepers have declared it dead"}
}

func addAll(users []string, add func(string) error) error {
	for _, user := range users {
		if err := add(user); err != nil {
			return err
		}
	}
	return nil
}

// rollUsers calls add for the users of all nodes whose names have a prefix. A user may be passed more than once.
func (p *Server) rollUsers(ctx context.Context, prefix string, add func(string) error) error {
	question := func(cursor uint64) string { return fmt.Sprintf("%s %d %s", questionRoll, cursor, prefix) }
	pages := map[string][]byte{p.Node: p.Answer(ctx, question(0))}
	if p.Others != nil {
		theirs, silent := p.Others.Ask(ctx, question(0))
		if maps.Copy(pages, theirs); len(silent) > 0 {
			return silence(silent...)
		}
	}
	for len(pages) > 0 { // by turns, so that the job is not all on one node at a time
		for node, text := range pages {
			var page rollPage
			if json.Unmarshal(text, &page) != nil {
				return silence(node)
			}
			switch err := addAll(page.Users, add); {
			case err != nil:
				return err
			case page.Next == 0:
				delete(pages, node)
			case node == p.Node:
				pages[node] = p.Answer(ctx, question(page.Next))
			default:
				pages[node] = p.Others.AskOne(ctx, node, question(page.Next))
			}
		}
	}
	return nil
}

// rollGroup calls add for the connected users of a group on all nodes.
func (p *Server) rollGroup(group string, add func(string) error) error {
	for after, more := "", true; more; {
		m, err := p.membersPage(group, after, true)
		if err != nil {
			return err
		}
		if len(m.UnansweredNodes) > 0 {
			return silence(m.UnansweredNodes...)
		}
		for _, member := range m.Members {
			if err := add(member.User); err != nil {
				return err
			}
			after = member.User
		}
		more = m.More
	}
	return nil
}
