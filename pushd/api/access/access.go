// Package access decides who may do what on a node's network listeners. The
// bearer of a token gets a Grant, which goes with the request's context; without
// one, as on the admin socket, everything is allowed.
package access

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// The codes of refusals. The first is answered with 401, the others with 403.
const (
	CodeToken = "token" // no token, or none that holds (any more)
	CodeRole  = "role"  // the role does not allow it
	CodeScope = "scope" // the token is narrowed to other calls or names
)

func refuse(code, format string, args ...any) error {
	status := http.StatusForbidden
	if code == CodeToken {
		status = http.StatusUnauthorized
	}
	return &pushdapi.Error{Status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

// Grant is what the bearer of one token may do, for as long as the token holds.
// All its methods allow everything on nil.
type Grant struct {
	Name string
	ID   string // distinguishes tokens that have had the same name, and reveals nothing of the secret
	Role keeperapi.Role
	keeperapi.Rights

	token keeperapi.Token // as it came
	holds context.Context // ends, with the reason, when the token is removed or expires
	end   context.CancelCauseFunc
	used  usage

	peer *peer // nil with a token; see Loopback
}

// Err says why the token holds no more, nil while it does.
func (g *Grant) Err() error {
	if g == nil || g.holds.Err() == nil {
		return nil
	}
	return context.Cause(g.holds)
}

// Expires is the end of the token; zero if it has none.
func (g *Grant) Expires() time.Time {
	if g == nil || g.token.Expires == 0 {
		return time.Time{}
	}
	return g.token.Expires.Go()
}

// NeedRole refuses whose role does not include another.
func (g *Grant) NeedRole(need keeperapi.Role) error {
	if err := g.Err(); err != nil || g == nil {
		return err
	}
	if g.peer != nil {
		return g.peer.need(need)
	}
	if !g.Role.Allows(need) {
		return refuse(CodeRole, "token %s has role %s, but this call needs %s: use another token (pushctl keeper tokens add NAME --role %s)", g.Name, g.Role, need, need)
	}
	return nil
}

// NeedCall refuses whoever may not publish, or not by this kind of call, such as
// keeperapi.CallSend. Looking at a user is for readers, too.
func (g *Grant) NeedCall(call string) error {
	if g != nil && call == keeperapi.CallUsers && g.NeedRole(keeperapi.RoleRead) == nil {
		return nil
	}
	if err := g.NeedRole(keeperapi.RolePublish); err != nil || g == nil {
		return err
	}
	if len(g.Only) > 0 && !slices.Contains(g.Only, call) {
		return refuse(CodeScope, "token %s allows only %s, not %s: use a token created with --only %s", g.Name, strings.Join(g.Only, ", "), call, call)
	}
	return nil
}

// NeedUser refuses what concerns a user whom the token does not cover. A stream of
// messages outlives its token, so that is looked at each time.
func (g *Grant) NeedUser(name string) error {
	if err := g.Err(); err != nil || g == nil || g.User(name) {
		return err
	}
	return g.uncovered("user", name, g.Users)
}

// NeedGroup is NeedUser for groups.
func (g *Grant) NeedGroup(name string) error {
	if err := g.Err(); err != nil || g == nil || g.Group(name) {
		return err
	}
	return g.uncovered("group", name, g.Groups)
}

func (g *Grant) uncovered(kind, name string, patterns []string) error {
	covers := "no " + kind + "s"
	if len(patterns) > 0 {
		covers = "the " + kind + "s " + strings.Join(patterns, ", ")
	}
	return refuse(CodeScope, "token %s covers %.200s, not %.80q: use a token whose --%ss includes that name", g.Name, covers, name, kind)
}

// NeedAll refuses what reaches everybody, when the token is narrowed to names.
func (g *Grant) NeedAll() error {
	if err := g.Err(); err != nil || g == nil || g.All() {
		return err
	}
	return refuse(CodeScope, "token %s covers only some users and groups, but this call affects all: use a token without --users and --groups", g.Name)
}

type grantKey struct{}

// With returns a context for one request of the bearer. It ends when the token
// does; cancel frees it.
func With(ctx context.Context, g *Grant) (_ context.Context, cancel context.CancelFunc) {
	ctx, end := context.WithCancelCause(context.WithValue(ctx, grantKey{}, g))
	stop := context.AfterFunc(g.holds, func() { end(context.Cause(g.holds)) })
	return ctx, func() { stop(); end(nil) }
}

// From returns what the request may do; nil: everything.
func From(ctx context.Context) *Grant {
	g, _ := ctx.Value(grantKey{}).(*Grant)
	return g
}
