package api

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/api/access"
	"github.com/pushfleet/pushfleet/pushd/gateway/auth"
	"github.com/pushfleet/pushfleet/pushd/gateway/revocation"
)

// stampParameter carries revocation.Entry.Stamp to the other nodes. A node that was stalled may get the
// request after a later one, and must not take it for new.
const stampParameter = "stamp"

// barMax limits ?bar=. A logout lasts as long as its tokens, so this is the highest value of tokens.lifetime_max.
const barMax = 87600 * time.Hour

// loginBanMargin is how long a token can outlive its lifetime on any node: the issuer's clock may be ahead by the
// leeway, and the node accepts the token for the leeway after exp.
const loginBanMargin = 2 * auth.LeewayMax

// applyFunc applies an entry on this node and the others. It gets the request for the other nodes, and returns the
// response, the nodes that have not responded, and an error of the store.
type applyFunc func(*http.Request, revocation.Entry) (response any, unanswered []string, err error)

// serveEntry records an entry on this node, applies it, and responds once it is on disk. A revocation is applied even
// if it cannot be recorded. what describes the call for the timeline.
func (p *Server) serveEntry(w http.ResponseWriter, r *http.Request, what string, e revocation.Entry, lasts time.Duration, apply applyFunc) {
	record, query := p.broker.Router.Revocations, r.URL.Query()
	if isFromNode(r) {
		e.Stamp, _ = strconv.ParseInt(query.Get(stampParameter), 10, 64) // without it, this node's clock decides
	}
	full := record.Give(&e, lasts)
	if full != nil && e.Effect != revocation.Revoked {
		refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), full.Error())
		return
	}
	query.Set(stampParameter, strconv.FormatInt(e.Stamp, 10))
	r = r.Clone(r.Context())
	r.URL.RawQuery = query.Encode()
	saved := make(chan error, 1)
	go func() { saved <- record.Sync() }() // while the other nodes write theirs
	response, unanswered, storeErr := apply(r, e)
	diskErr := <-saved
	if !isFromNode(r) {
		p.broker.SendOrders([]revocation.Entry{e}, unanswered)
		p.Revoked.add(what, access.Actor(r.Context()))
		// The project's signers give iat in whole milliseconds. A token that follows the response must count as later.
		time.Sleep(min(time.Millisecond, time.Until(time.UnixMicro(e.Stamp).Add(time.Millisecond))))
	}
	switch {
	case full != nil:
		refuse(w, http.StatusServiceUnavailable, push.DropMemory.String(), "applied only to open connections: "+full.Error())
	case diskErr != nil:
		refuseDisk(w)
	case storeErr != nil:
		w.Header().Set("Retry-After", "1")
		refuse(w, http.StatusServiceUnavailable, "store", "the change is in force, but the message store has not recorded it; repeat the request")
	default:
		answer(w, http.StatusOK, response)
	}
}

func refuseDisk(w http.ResponseWriter) {
	refuse(w, http.StatusServiceUnavailable, "disk", "the change is in force, but this node cannot write it to its disk; check pushctl status, and repeat the request")
}

// addMember adds a user to a group on all nodes.
func (p *Server) addMember(w http.ResponseWriter, r *http.Request, n names) {
	p.serveEntry(w, r, "added a member", revocation.Addition(n.user, n.group), p.broker.Router.Revocations.TTL(), func(r *http.Request, e revocation.Entry) (any, []string, error) {
		m := p.moveElsewhere(r, p.broker.AddMember(e))
		return m, m.UnansweredNodes, p.setMember(r, n, true)
	})
}

// removeMember takes a user out of a group on all nodes, and ends the follow.
func (p *Server) removeMember(w http.ResponseWriter, r *http.Request, n names) {
	p.serveEntry(w, r, "removed a member", revocation.Removal(n.user, n.group), p.broker.Router.Revocations.TTL(), func(r *http.Request, e revocation.Entry) (any, []string, error) {
		left := p.broker.Revoke(e)
		m := p.moveElsewhere(r, pushdapi.Moved{Connections: left.Kicked, Unanswered: left.Unanswered})
		m.UnansweredNodes = p.withStopped(r, m.UnansweredNodes)
		return m, m.UnansweredNodes, cmp.Or(p.endFollow(r, n), p.setMember(r, n, false))
	})
}

// liftRemoval lets all tokens of a user count for a group again. It adds no connection.
func (p *Server) liftRemoval(w http.ResponseWriter, r *http.Request, n names) {
	p.serveEntry(w, r, "lifted a removal", revocation.Removal(n.user, n.group).Lift(), 0, func(r *http.Request, _ revocation.Entry) (any, []string, error) {
		m := p.moveElsewhere(r, pushdapi.Moved{})
		return m, m.UnansweredNodes, nil
	})
}

// withStopped adds the stopped hosts to the nodes that have not confirmed a revocation or deletion.
func (p *Server) withStopped(r *http.Request, unanswered []string) []string {
	if p.Stopped == nil || isFromNode(r) {
		return unanswered
	}
	all := slices.Concat(unanswered, p.Stopped())
	slices.Sort(all)
	return slices.Compact(all)
}

// moveElsewhere repeats the request on the other nodes, and adds their counts.
func (p *Server) moveElsewhere(r *http.Request, m pushdapi.Moved) pushdapi.Moved {
	m.UnansweredNodes = everywhere(p, r, func(there *pushdapi.Moved) {
		m.Connections += there.Connections
		m.Unanswered += there.Unanswered
		m.Refused = cmp.Or(m.Refused, there.Refused)
	})
	return m
}

func (p *Server) setMember(r *http.Request, n names, in bool) error {
	if p.SetMember == nil || isFromNode(r) || !p.broker.HasStore() {
		return nil
	}
	return p.SetMember(r.Context(), n.user, n.group, in)
}

// endFollow does not wait until the other nodes have read the change, because the removal keeps their connections out
// of the group.
func (p *Server) endFollow(r *http.Request, n names) error {
	if isFromNode(r) || !p.broker.HasStore() {
		return nil
	}
	groups, err := p.broker.Inbox.Following(r.Context(), n.user)
	if err != nil || !slices.Contains(groups, n.group) {
		return err
	}
	_, err = p.broker.Follow(r.Context(), n.user, []string{n.group}, false)
	_, unrecorded := p.recordUnfollow(r, n.user, n.group)
	return cmp.Or(err, unrecorded)
}

// recordUnfollow keeps a restore through any node from bringing a follow back.
func (p *Server) recordUnfollow(r *http.Request, user, group string) (unanswered []string, err error) {
	return p.Eraser.Revoke(r.Context(), revocation.Unfollow(user, group))
}

// serveEndLogin bans one login of a user.
func (p *Server) serveEndLogin(w http.ResponseWriter, r *http.Request, n names) {
	if r.URL.Query().Get("bar") == "" {
		refuse(w, http.StatusBadRequest, "bad_field", "bar is missing: give the lifetime of the login's tokens, as in ?bar=1h")
		return
	}
	if push.LooksLikePattern(n.id) {
		refuse(w, http.StatusBadRequest, "bad_field", fmt.Sprintf("%.60q %s", n.id, push.NoPattern))
		return
	}
	p.serveBan(w, r, "logout", revocation.Logout(n.user, push.LoginOf(n.id)), loginBanMargin)
}

// serveBan gives a ban the duration in ?bar= plus a margin, and closes the connections that it covers. A duration of 0
// lifts the ban.
func (p *Server) serveBan(w http.ResponseWriter, r *http.Request, noun string, e revocation.Entry, margin time.Duration) {
	length, err := duration(r.URL.Query().Get("bar"), barMax)
	switch {
	case err != nil:
		refuse(w, http.StatusBadRequest, "bad_field", "bar="+err.Error())
	case length > 0:
		p.serveEntry(w, r, "recorded a "+noun, e, length+margin, p.closeEverywhere)
	default:
		p.serveEntry(w, r, "lifted a "+noun, e.Lift(), 0, p.closeEverywhere)
	}
}

// revokeTokens refuses a user's earlier tokens, so that the clients fetch new ones.
func (p *Server) revokeTokens(w http.ResponseWriter, r *http.Request, n names) {
	p.serveEntry(w, r, "revoked a user's tokens", revocation.Tokens(n.user), 0, p.closeEverywhere)
}

func (p *Server) restoreTokens(w http.ResponseWriter, r *http.Request, n names) {
	p.serveEntry(w, r, "lifted a revocation of tokens", revocation.Tokens(n.user).Lift(), 0, p.closeEverywhere)
}

// closeEverywhere is the applyFunc of the entries that close connections.
func (p *Server) closeEverywhere(r *http.Request, e revocation.Entry) (any, []string, error) {
	var k pushdapi.Kicked
	if e.Kind() == revocation.KindBan && !p.broker.Router.Revocations.Superseded(e) { // the route is that of a kick
		k = p.broker.Kick(e.User)
	} else {
		k = p.broker.Revoke(e)
	}
	k = p.kickElsewhere(r, k)
	if e.Effect == revocation.Revoked {
		k.UnansweredNodes = p.withStopped(r, k.UnansweredNodes)
	}
	return k, k.UnansweredNodes, nil
}

// revocationsOf describes the revocations of a user that a token may see.
func (p *Server) revocationsOf(g *access.Grant, user string) (all []pushdapi.Revocation) {
	kinds := map[revocation.Kind]string{revocation.KindBan: pushdapi.RevokedBan, revocation.KindLogin: pushdapi.RevokedLogin,
		revocation.KindTokens: pushdapi.RevokedTokens, revocation.KindGroup: pushdapi.RevokedGroup, revocation.KindErasure: pushdapi.RevokedErasure}
	for _, e := range p.broker.Router.Revocations.Of(user) {
		one := pushdapi.Revocation{Kind: kinds[e.Kind()], At: time.UnixMicro(e.Stamp).UTC()}
		if e.Until != 0 {
			one.Until = time.UnixMicro(e.Until).UTC()
		}
		if e.Kind() == revocation.KindGroup {
			one.Group = e.Subject
		}
		if one.Group == "" || len(p.visibleGroups(g, []string{one.Group}, user)) > 0 {
			all = append(all, one)
		}
	}
	slices.SortFunc(all, func(a, b pushdapi.Revocation) int { return b.At.Compare(a.At) })
	return all[:min(len(all), revocationsMax)]
}

// revocationsMax limits the revocations in a response to the latest.
const revocationsMax = 1000
