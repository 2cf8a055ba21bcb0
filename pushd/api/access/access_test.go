package access

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/security/localuser"
)

func token(name, secret string, role keeperapi.Role, r keeperapi.Rights) keeperapi.Token {
	return keeperapi.Token{Name: name, Role: role, Rights: r, Hash: keeperapi.HashToken(secret)}
}

func bearer(t *testing.T, b *Book, secret string) *Grant {
	t.Helper()
	g, err := b.Bearer(secret, "192.0.2.7:4711")
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// code is that of a refusal, "" for none.
func code(err error) string {
	r, _ := errors.AsType[*pushdapi.Error](err)
	if r == nil {
		return ""
	}
	return r.Code
}

func TestRights(t *testing.T) {
	b := NewBook("", slog.New(slog.DiscardHandler))
	b.Replace([]keeperapi.Token{
		token("shop", "s1", keeperapi.RolePublish, keeperapi.Rights{Only: []string{"send", "kick"}, Users: []string{"shop:*", "ann"}, Groups: []string{"shop:*"}}),
		token("all", "s2", keeperapi.RolePublish, keeperapi.Rights{}),
		token("eye", "s3", keeperapi.RoleRead, keeperapi.Rights{}),
		token("ops", "s4", keeperapi.RoleOperate, keeperapi.Rights{}),
	})
	shop, all, eye, ops := bearer(t, b, "s1"), bearer(t, b, "s2"), bearer(t, b, "s3"), bearer(t, b, "s4")
	var nobody *Grant // a unix socket
	f := func(err error, want string) {
		t.Helper()
		if code(err) != want {
			t.Errorf("%v, want code %q", err, want)
		}
	}
	f(shop.NeedCall("send"), "")
	f(shop.NeedCall("broadcast"), CodeScope)
	f(shop.NeedUser("shop:7"), "")
	f(shop.NeedUser("ann"), "")
	f(shop.NeedUser("anna"), CodeScope)
	f(shop.NeedUser("shop"), CodeScope)
	f(shop.NeedGroup("shop:"), "")
	f(shop.NeedGroup("ann"), CodeScope)
	f(shop.NeedAll(), CodeScope)
	f(shop.NeedRole("read"), CodeRole)
	f(all.NeedCall("broadcast"), "")
	f(all.NeedAll(), "")
	f(all.NeedUser("anybody"), "")
	f(all.NeedRole("read"), CodeRole)
	f(eye.NeedRole("read"), "")
	f(eye.NeedCall("send"), CodeRole)
	f(ops.NeedCall("send"), "")
	f(ops.NeedRole("admin"), CodeRole)
	f(nobody.NeedCall("send"), "")
	f(nobody.NeedRole("admin"), "")
	f(nobody.NeedUser("x"), "")
	f(nobody.NeedGroup("x"), "")
	f(nobody.NeedAll(), "")
}

func TestUnknownSecrets(t *testing.T) {
	b := NewBook("", slog.New(slog.DiscardHandler))
	known := token("a", "s1", keeperapi.RoleRead, keeperapi.Rights{})
	b.Replace([]keeperapi.Token{known})
	for _, secret := range []string{"", "s2", known.Hash} {
		_, err := b.Bearer(secret, "")
		if r, _ := errors.AsType[*pushdapi.Error](err); r == nil || r.Status != 401 || !strings.Contains(r.Message, "pushctl keeper tokens add") ||
			secret != "" && strings.Contains(r.Message, secret) {
			t.Errorf("%q: %v", secret, err)
		}
	}
}

// TestRemovedTokenEnds: requests that go on, and rights that were handed out,
// end with it; the others stay.
func TestRemovedTokenEnds(t *testing.T) {
	b := NewBook("", slog.New(slog.DiscardHandler))
	one, two := token("one", "s1", keeperapi.RolePublish, keeperapi.Rights{}), token("two", "s2", keeperapi.RolePublish, keeperapi.Rights{})
	b.Replace([]keeperapi.Token{one, two})
	g1, g2 := bearer(t, b, "s1"), bearer(t, b, "s2")
	ctx1, free := With(t.Context(), g1)
	defer free()
	ctx2, free := With(t.Context(), g2)
	defer free()
	if From(ctx1) != g1 || From(t.Context()) != nil {
		t.Error("the grant does not go with its context")
	}
	b.Replace([]keeperapi.Token{two})
	<-ctx1.Done()
	if code(context.Cause(ctx1)) != CodeToken || code(g1.NeedUser("ann")) != CodeToken || code(g1.NeedCall("send")) != CodeToken || code(g1.NeedAll()) != CodeToken {
		t.Errorf("a removed token goes on: %v", context.Cause(ctx1))
	}
	if ctx2.Err() != nil || g2.NeedUser("ann") != nil || bearer(t, b, "s2") != g2 {
		t.Error("the other one ended, too")
	}
	two.Users = []string{"shop:*"}
	b.Replace([]keeperapi.Token{two})
	<-ctx2.Done()
	if code(bearer(t, b, "s2").NeedUser("ann")) != CodeScope {
		t.Error("not narrowed")
	}
}

func TestExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBook("", slog.New(slog.DiscardHandler))
		tok := token("one", "s1", keeperapi.RoleRead, keeperapi.Rights{})
		tok.Expires = keeperapi.TimeOf(time.Now().Add(time.Hour))
		b.Replace([]keeperapi.Token{tok})
		ctx, free := With(t.Context(), bearer(t, b, "s1"))
		defer free()
		began := time.Now()
		<-ctx.Done()
		if took := time.Since(began); took != time.Hour {
			t.Errorf("ended after %s", took)
		}
		if _, err := b.Bearer("s1", ""); code(err) != CodeToken || !strings.Contains(err.Error(), "expired") {
			t.Error(err)
		}
		b.Replace([]keeperapi.Token{tok}) // a restart
		if _, err := b.Bearer("s1", ""); code(err) != CodeToken {
			t.Error(err)
		}
	})
}

func TestUses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBook("", slog.New(slog.DiscardHandler))
		b.Replace([]keeperapi.Token{token("a", "s1", "read", keeperapi.Rights{}), token("b", "s2", "read", keeperapi.Rights{}), token("c", "s3", "read", keeperapi.Rights{})})
		bearer(t, b, "s1")
		time.Sleep(time.Minute)
		if _, err := b.Bearer("s2", "[2001:db8::1]:80"); err != nil {
			t.Fatal(err)
		}
		at := keeperapi.TimeOf(time.Now())
		if got := b.Used(); len(got) != 2 || got["b"] != (keeperapi.TokenUse{At: at, From: "2001:db8::1"}) || got["a"] != (keeperapi.TokenUse{At: at - 60_000, From: "192.0.2.7"}) {
			t.Errorf("%v", got)
		}
	})
}

// TestLoopback: by TCP only root and the node's own user may change the node.
func TestLoopback(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	g := From(Loopback(t.Context(), s))
	for _, err := range []error{g.NeedCall("send"), g.NeedUser("ann"), g.NeedAll(), g.NeedRole("read"), g.NeedRole("operate")} {
		if err != nil {
			t.Error(err)
		}
	}
	if uid, err := localuser.UID(g.peer.conn); err != nil || uid != os.Geteuid() {
		t.Errorf("uid %d, %v", uid, err)
	}
	gone := From(Loopback(t.Context(), unknownPeer{s}))
	if err := gone.NeedRole("operate"); code(err) != CodeRole || gone.NeedRole("read") != nil {
		t.Errorf("somebody whom the kernel does not know: %v", err)
	}
}

// TestFile: tokens are read again when they change, and stay while the file is
// damaged.
func TestFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "tokens")
		put := func(text string) {
			t.Helper()
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		b := NewBook(file, slog.New(slog.DiscardHandler))
		stop, done := make(chan struct{}), make(chan struct{})
		go func() { defer close(done); b.Follow(stop) }()
		defer func() { close(stop); <-done }()
		if _, err := b.Bearer("s1", ""); code(err) != CodeToken {
			t.Error(err)
		}
		one := keeperapi.FormatTokens([]keeperapi.Token{token("one", "s1", "read", keeperapi.Rights{})})
		put("# of maria\n\n" + string(one))
		g := bearer(t, b, "s1")
		put(string(one) + "{")
		if bearer(t, b, "s1") != g {
			t.Error("a damaged file changed the token")
		}
		time.Sleep(followEvery / 2) // between two looks
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		time.Sleep(followEvery)
		put(string(one))
		if bearer(t, b, "s1") != g {
			t.Error("a file that was being written ended the token")
		}
		put("")
		if code(g.NeedRole("read")) != CodeToken {
			t.Error("what was taken out still holds")
		}
	})
}

// TestLastKnown: what keepers said last holds after a restart.
func TestLastKnown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	b := NewBook(file, slog.New(slog.DiscardHandler))
	if b.Hash() != keeperapi.TokensHash(nil) {
		t.Error("an empty book has tokens")
	}
	list := []keeperapi.Token{token("one", "s1", "publish", keeperapi.Rights{Users: []string{"shop:*"}}), token("two", "s2", "read", keeperapi.Rights{})}
	b.Take(list)
	again := NewBook(file, slog.New(slog.DiscardHandler))
	if again.Hash() != keeperapi.TokensHash(list) || code(bearer(t, again, "s1").NeedUser("ann")) != CodeScope {
		t.Error("another list after a restart")
	}
}

// unknownPeer is a connection whose other end the kernel does not know.
type unknownPeer struct{ net.Conn }

func (unknownPeer) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func TestTokenIsNotUnknownBeforeTheKeepersHaveSentTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, log := filepath.Join(t.TempDir(), "tokens.json"), slog.New(slog.DiscardHandler)
		b := NewBook(file, log)
		b.AwaitKeepers()
		if _, err := b.Bearer("s1", ""); code(err) != "unreachable" || b.Hash() == keeperapi.TokensHash(nil) {
			t.Errorf("without keepers: %v, and the hash %s", err, b.Hash())
		}
		time.AfterFunc(time.Second, func() { b.Take([]keeperapi.Token{token("shop", "s1", keeperapi.RolePublish, keeperapi.Rights{})}) })
		bearer(t, b, "s1")
		b.Take(nil)

		restarted := NewBook(file, log)
		restarted.AwaitKeepers()
		if _, err := restarted.Bearer("s1", ""); code(err) != CodeToken {
			t.Errorf("with a saved list: %v", err)
		}
	})
}
