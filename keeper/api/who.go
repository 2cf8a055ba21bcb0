package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os/user"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/security/browser"
	"github.com/pushfleet/pushfleet/internal/security/localuser"
)

// identity is who asks, from where, and what he may.
type identity struct {
	Who  string         `json:"who"`
	From string         `json:"from"`
	Role keeperapi.Role `json:"role"`
	// Token is the name of the one that let him in, "" for none.
	Token string `json:"token,omitempty"`
	// Host is the name of the joined host whose token it is. Such a caller has no role.
	Host string `json:"host,omitempty"`
	hash string // of the token's secret; not passed between members
}

// Via is how a request came in.
type Via int

// The ways in.
const (
	ViaTCP      Via = iota // a token says who, see identify
	ViaLoopback            // TCP on loopback: needs no token until the first token is made
	ViaSocket              // the kernel says who
	ViaMember              // another member, which has let its asker in
)

type entryKey struct{}

// entry is what is known of a connection.
type entry struct {
	via  Via
	conn net.Conn
	uid  int // of ViaSocket, -1 if not known
}

// ConnContext returns an http.Server's ConnContext for one way in.
func ConnContext(v Via) func(context.Context, net.Conn) context.Context {
	return func(ctx context.Context, c net.Conn) context.Context {
		e := entry{via: v, conn: c, uid: -1}
		if u, ok := c.(*net.UnixConn); ok && v == ViaSocket {
			e.uid = peerUID(u)
		}
		return context.WithValue(ctx, entryKey{}, e)
	}
}

func peerUID(c *net.UnixConn) int {
	raw, err := c.SyscallConn()
	if err != nil {
		return -1
	}
	uid := -1
	_ = raw.Control(func(fd uintptr) {
		if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			uid = int(cred.Uid)
		}
	})
	return uid
}

// identityHeader carries an identity from the member that let its bearer in;
// only ViaMember is believed.
const identityHeader = "X-Keeper-Identity"

// identify says who asks. The socket's own user and root may do everything,
// others that its mode lets open it may operate. By TCP a token decides; on
// loopback, root and the keeper's user may do everything as long as no token exists, but not a proxy
// or a web page that has pointed its own name here. Other local users get only the metrics.
func (s *Server) identify(r *http.Request, need keeperapi.Role) (identity, error) {
	e, _ := r.Context().Value(entryKey{}).(entry)
	claimed := clip(r.Header.Get("X-Who"), 60)
	if e.via == ViaMember {
		if text := r.Header.Get(identityHeader); text != "" {
			var who identity
			if err := json.Unmarshal([]byte(text), &who); err != nil {
				return who, refuse(keeperapi.CodeMalformed, "cannot parse the caller identity forwarded by another keeper; the keepers' versions are incompatible")
			}
			if who.Token != "" {
				s.cfg.Sessions.Used(who.Token, who.From)
			}
			return who, nil
		}
	}
	if e.via == ViaSocket {
		return fromSocket(e.uid, claimed), nil
	}
	t := ticket{who: claimed, from: peer(r), need: need}
	t.secret = keeperapi.BearerOf(r.Header)
	t.local = e.via == ViaLoopback && browser.Known(r.Host, nil) || e.via == ViaMember && r.Header.Get(localHeader) != ""
	who, err := s.admit(r.Context(), t, e.via == ViaMember)
	if who.Token != "" {
		who.hash = keeperapi.HashToken(t.secret)
	}
	if err == nil && e.via == ViaLoopback && t.secret == "" && r.URL.Path != "/metrics" {
		if err := cmp.Or(localuser.CheckDirect(r.Header), localuser.CheckPrivileged(e.conn)); err != nil {
			return identity{}, refuse(keeperapi.CodeToken, "%s: use the keeper's socket, as pushctl does without --keeper, or pass a token", err)
		}
	}
	return who, err
}

func fromSocket(uid int, claimed string) identity {
	who := identity{Who: userName(uid), From: "socket", Role: keeperapi.RoleOperate}
	if localuser.IsPrivileged(uid) {
		who.Role = keeperapi.RoleAdmin
		if name, _, _ := strings.Cut(claimed, "@"); name != "" && name != who.Who { // sudo: who stands behind it
			who.Who = claimed + " as " + who.Who
		}
	}
	return who
}

func userName(uid int) string {
	if uid < 0 {
		return "uid ?"
	}
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return "uid " + id
}

// peer is where the request comes from, through another member too.
func peer(r *http.Request) string {
	if e, _ := r.Context().Value(entryKey{}).(entry); e.via == ViaMember {
		if f := r.Header.Get("X-Forwarded-For"); f != "" {
			return clip(f, 100)
		}
	}
	return r.RemoteAddr
}

func clip(s string, most int) string { return strings.ToValidUTF8(s[:min(len(s), most)], "") }

// ticket is what somebody shows who comes by TCP.
type ticket struct {
	secret string
	local  bool   // through a listener on loopback
	who    string // claimed
	from   string
	need   keeperapi.Role // what the request takes
}

// localHeader tells the leader, by ViaMember, that a ticket is local.
const localHeader = "X-Keeper-Local"

// admit lets the bearer of a token in. A member that does not lead may not have
// heard of a token yet, and one that has just started has heard of none: so it
// refuses nobody, and opens the door of loopback to nobody, before it has asked
// the leader.
func (s *Server) admit(ctx context.Context, t ticket, linked bool) (identity, error) {
	if who, ok := s.bearer(t); ok {
		return who, nil
	}
	if !s.cfg.Member.Leads() {
		if linked {
			return identity{}, refuse(keeperapi.CodeNotLeader, "this keeper is no longer the leader; try again")
		}
		return s.askWho(ctx, t)
	}
	ctx, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()
	if err := s.cfg.Member.Linearize(ctx); err != nil {
		return identity{}, err
	}
	if who, ok := s.bearer(t); ok {
		return who, nil
	}
	if t.secret != "" {
		if no := s.cfg.State.Trust().RemovedByHash(keeperapi.HashToken(t.secret)); no != nil {
			return identity{}, no
		}
		return identity{}, refuse(keeperapi.CodeToken, "the token is unknown or has expired, or its host was removed: as root on a host with a keeper, run pushctl invite --operator ROLE for a new context, or pushctl keeper tokens add for a new token")
	}
	if t.local && len(s.cfg.State.Tokens()) == 0 {
		return somebody(t, keeperapi.RoleAdmin), nil
	}
	return identity{}, errNoToken()
}

func errNoToken() error {
	return refuse(keeperapi.CodeToken, "a token is needed: pass one with --token-file or PUSHCTL_TOKEN, or use the keeper's socket on its own machine")
}

// bearer looks for the token in the state as it is known here.
func (s *Server) bearer(t ticket) (identity, bool) {
	if t.secret == "" {
		return identity{}, false
	}
	hash := keeperapi.HashToken(t.secret)
	tok, ok := s.cfg.State.TokenByHash(hash)
	if !ok {
		host, ok := s.cfg.State.Trust().HostByHash(hash)
		return identity{Who: host.Name, From: t.from, Host: host.Name}, ok && !host.Shadow // a session would give a shadow the fleet secret
	}
	if tok.Expires != 0 && tok.Expires <= s.cfg.Now() {
		return identity{}, false
	}
	s.cfg.Sessions.Used(tok.Name, t.from)
	return identity{Who: tok.Name, From: t.from, Role: tok.Role, Token: tok.Name}, true
}

// tokenCheck is how often the token of a session or a watch is checked.
const tokenCheck = time.Second

// whileValid returns a context that ends when the server closes, or when the caller's token has been
// invalid at two checks in a row. The delay lets a node receive the new list of tokens first, or the
// removed token would still open that node's own API.
func (s *Server) whileValid(who identity) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(s.ctx)
	if who.hash == "" {
		return ctx, cancel
	}
	go func() { // ends with ctx
		defer cancel()
		tick := time.NewTicker(tokenCheck)
		defer tick.Stop()
		for failed := 0; failed < 2; failed++ {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			if tok, ok := s.cfg.State.TokenByHash(who.hash); ok && (tok.Expires == 0 || tok.Expires > s.cfg.Now()) {
				failed = -1
			}
		}
		s.cfg.Log.Info("stream closed: its token was removed or has expired", "token", who.Token, "from", who.From)
	}()
	return ctx, cancel
}

func somebody(t ticket, role keeperapi.Role) identity {
	if t.who == "" {
		t.who = "somebody"
	}
	return identity{Who: t.who, From: t.from, Role: role}
}

// askWho has the leader judge a ticket. Without a leader, those on loopback may
// read while no token is known here, so that they can see what is wrong.
func (s *Server) askWho(ctx context.Context, t ticket) (identity, error) {
	ctx, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()
	h := http.Header{"X-Forwarded-For": {t.from}, "X-Who": {t.who}}
	if t.secret != "" {
		h.Set("Authorization", "Bearer "+t.secret)
	}
	if t.local {
		h.Set(localHeader, "1")
	}
	var who identity
	err := s.askAs(ctx, h, "/v1/whoami", &who)
	if err == nil {
		return who, nil
	}
	if e, ok := errors.AsType[*keeperapi.Error](err); ok {
		if e.Code != keeperapi.CodeToken && e.Code != keeperapi.CodeRemoved {
			e = refuse(keeperapi.CodeNoLeader, "the leader could not verify your token (%s); try again", e)
		}
		return who, e
	}
	revision, _, _ := s.cfg.State.Marks()
	known := len(s.cfg.State.Tokens()) > 0
	switch {
	case t.local && t.secret == "" && t.need == keeperapi.RoleRead && revision > 0 && !known:
		return somebody(t, keeperapi.RoleRead), nil
	case t.secret == "" && known:
		return who, errNoToken()
	}
	return who, refuse(keeperapi.CodeNoLeader, "this keeper does not know the token, and cannot reach a leader to verify it (%s): start the missing keepers, or use the keeper's socket on its own machine", err)
}

// whoami says who asks and what he may.
func (s *Server) whoami(w http.ResponseWriter, _ *http.Request, who identity) error {
	return writeJSON(w, who)
}
