package access

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// Book is the list of tokens that open a node. It holds hashes only, and finds
// one by its hash: how long that takes tells nothing of a secret. Make it with
// NewBook.
type Book struct {
	file string // see Take and Follow
	log  *slog.Logger

	replacing sync.Mutex
	hash      string                            // of the list, see keeperapi.TokensHash
	stamp     string                            // of the file when it was last read
	seen      string                            // of the file when it was last looked at
	grants    atomic.Pointer[map[string]*Grant] // by hash; never changed, but replaced
	revoked   atomic.Pointer[[]keeperapi.Token] // the latest first, to name them when they are refused
	loaded    chan struct{}                     // is open while the book waits for its first list; see AwaitKeepers
}

// revokedMax limits the removed tokens that a book remembers.
const revokedMax = 256

// NewBook returns a book with the tokens of a file, which may be absent. One that
// cannot be read is logged, and lets nobody in.
func NewBook(file string, log *slog.Logger) *Book {
	b := &Book{file: file, log: log, hash: keeperapi.TokensHash(nil), loaded: make(chan struct{})}
	close(b.loaded)
	b.grants.Store(&map[string]*Grant{})
	b.revoked.Store(new([]keeperapi.Token))
	if stamp := stampOf(file); stamp != "" {
		b.read(stamp)
	}
	return b
}

// loadWait is how long a request waits for the first list of tokens.
const loadWait = 5 * time.Second

// AwaitKeepers says that the keepers send the tokens. Without a saved list, the book cannot call a token unknown until
// they have done so. Call it before the book is used.
func (b *Book) AwaitKeepers() {
	if b.stamp == "" {
		b.hash = keeperapi.TokensHash([]keeperapi.Token{{}}) // no keeper has this list, so even an empty one is sent
		b.loaded = make(chan struct{})
	}
}

func (b *Book) isLoaded() bool {
	select {
	case <-b.loaded:
		return true
	default:
		return false
	}
}

func (b *Book) waitUntilLoaded() error {
	if b.isLoaded() {
		return nil
	}
	select {
	case <-b.loaded:
		return nil
	case <-time.After(loadWait):
		return &pushdapi.Error{Status: http.StatusServiceUnavailable, Code: "unreachable", Message: "the node has not yet received the API tokens from the keepers: retry, or see pushctl keeper status"}
	}
}

var (
	errRemoved = refuse(CodeToken, "the token was removed: create a new token (pushctl keeper tokens add)")
	errExpired = refuse(CodeToken, "the token has expired by this node's clock: create a new token (pushctl keeper tokens add), or correct the clock")
)

// Replace makes these the tokens that hold. What came with others ends: their
// requests' contexts, and the rights of their streams.
func (b *Book) Replace(tokens []keeperapi.Token) {
	b.replacing.Lock()
	defer b.replacing.Unlock()
	b.replace(tokens)
}

func (b *Book) replace(tokens []keeperapi.Token) {
	b.hash = keeperapi.TokensHash(tokens)
	old, fresh := *b.grants.Load(), make(map[string]*Grant, len(tokens))
	for _, t := range tokens {
		if g := old[t.Hash]; g != nil && same(&g.token, &t) {
			fresh[t.Hash] = g
			continue
		}
		g := &Grant{Name: t.Name, ID: keeperapi.HashToken(t.Hash)[:16], Role: t.Role, Rights: t.Rights, token: t}
		g.holds, g.end = context.WithCancelCause(context.Background())
		if t.Expires != 0 {
			timer := time.AfterFunc(time.Until(t.Expires.Go()), func() { g.end(errExpired) })
			context.AfterFunc(g.holds, func() { timer.Stop() })
		}
		fresh[t.Hash] = g
	}
	var revoked []keeperapi.Token
	for hash, g := range old {
		if fresh[hash] == nil {
			revoked = append(revoked, g.token)
		}
	}
	revoked = append(revoked, *b.revoked.Load()...)
	b.revoked.Store(new(revoked[:min(len(revoked), revokedMax)]))
	b.grants.Store(&fresh)
	if !b.isLoaded() {
		close(b.loaded)
	}
	for hash, g := range old {
		if fresh[hash] != g {
			g.end(errRemoved)
		}
	}
}

func same(a, b *keeperapi.Token) bool {
	return a.Name == b.Name && a.Role == b.Role && a.Expires == b.Expires && a.At == b.At &&
		slices.Equal(a.Only, b.Only) && slices.Equal(a.Users, b.Users) && slices.Equal(a.Groups, b.Groups)
}

// Bearer returns what the bearer of a secret may do, and notes that he was here;
// from is the peer's address. An error is a Refusal.
func (b *Book) Bearer(secret, from string) (*Grant, error) {
	if secret == "" {
		return nil, refuse(CodeToken, "a token is needed: send \"Authorization: Bearer SECRET\" with a token from pushctl keeper tokens add")
	}
	if err := b.waitUntilLoaded(); err != nil {
		return nil, err
	}
	g := (*b.grants.Load())[keeperapi.HashToken(secret)]
	if g == nil {
		return nil, refuse(CodeToken, "the token is unknown: it was removed, never existed, or belongs to another fleet; create a new token (pushctl keeper tokens add)")
	}
	if err := g.Use(time.Now(), from); err != nil {
		return nil, err
	}
	return g, nil
}

// Use records that the token was used from an address, or returns why it is no longer valid.
func (g *Grant) Use(now time.Time, from string) error {
	if err := g.Err(); err != nil || g == nil || g.peer != nil {
		return err
	}
	if e := g.token.Expires; e != 0 && e <= keeperapi.TimeOf(now) { // the clock was set
		return errExpired
	}
	g.used.note(keeperapi.TimeOf(now), from)
	return nil
}

// nameOf returns the name of the token with a secret, even if it has expired or was recently removed.
func (b *Book) nameOf(secret string) string {
	if secret == "" {
		return traffic.NoToken
	}
	hash := keeperapi.HashToken(secret)
	if g := (*b.grants.Load())[hash]; g != nil {
		return g.Name
	}
	for _, t := range *b.revoked.Load() {
		if t.Hash == hash {
			return t.Name
		}
	}
	return traffic.UnknownToken
}

// Valid reports whether the token with a name and a Grant.ID is in force. An empty id matches any.
func (b *Book) Valid(name, id string) bool {
	for _, g := range *b.grants.Load() {
		if g.Name == name && (id == "" || id == g.ID) {
			return g.Err() == nil
		}
	}
	return false
}

// usage is when and from where a token was last used.
type usage struct {
	last atomic.Pointer[keeperapi.TokenUse]
}

// note remembers one request in a second: a list for people needs no more.
func (u *usage) note(now keeperapi.Time, from string) {
	if host, _, err := net.SplitHostPort(from); err == nil {
		from = host
	}
	if old := u.last.Load(); old == nil || old.From != from || now-old.At >= 1000 {
		u.last.Store(&keeperapi.TokenUse{At: now, From: from})
	}
}

// Used returns when and from where tokens were last used, by name; at most
// keeperapi.UsedMax, the latest.
func (b *Book) Used() map[string]keeperapi.TokenUse {
	type use struct {
		name string
		keeperapi.TokenUse
	}
	var all []use
	for _, g := range *b.grants.Load() {
		if last := g.used.last.Load(); last != nil {
			all = append(all, use{g.Name, *last})
		}
	}
	slices.SortFunc(all, func(a, b use) int { return cmp.Compare(b.At, a.At) })
	out := map[string]keeperapi.TokenUse{}
	for _, u := range all[:min(keeperapi.UsedMax, len(all))] {
		out[u.name] = u.TokenUse
	}
	return out
}
