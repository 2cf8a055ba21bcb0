//go:build integration

package pusher_test

import (
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/gobwas/ws"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/testsupport/testwait"
)

func TestConnectionsAreFoundByLabelAndSocketID(t *testing.T) {
	t.Parallel()
	r, ctx := start(t, shop, nil), t.Context()
	c, _ := dial(t, ws.Dialer{}, "ws://"+r.Client()+"/app/k?protocol=7&client=js&version=8.4.0")
	c.greeted().join("news").join("sport")
	other := r.connect().join("news")
	r.trigger("news", "e", "1")
	c.next()
	other.next()
	f := func(query, by, want string) {
		t.Helper()
		values, _ := url.ParseQuery(query)
		selection, _ := pushdapi.ParseSelection(values.Get)
		top, err := r.API.Top(ctx, pushdapi.TopQuery{By: "out", Window: 100, Select: selection, GroupBy: by, Where: values.Get("where")})
		if err != nil {
			t.Fatal(err)
		}
		var buckets []string
		for _, b := range top.Buckets {
			buckets = append(buckets, fmt.Sprint(b.Key, "=", b.Connections))
		}
		slices.Sort(buckets)
		if got := fmt.Sprint(*top.Matched, len(top.Rows), buckets); got != want {
			t.Errorf("%q by %q: matches, rows and buckets are %s, want %s", query, by, got, want)
		}
	}
	f("", "channel", "2 0 [shop:news=2 shop:sport=1]")
	f("group=sport", "", "1 1 []")
	f("group=shop:news", "client", "2 0 [=1 js/8.4.0=1]")
	f("client=js/8", "app", "1 0 [shop=1]")
	f("client=j", "", "0 0 []")
	f("app=chat", "", "0 0 []")
	f("protocol=pusher", "subnet", "2 0 [127.0.0.0/24=2]")
	f("network=127.0.0.1", "protocol", "2 0 [pusher=2]")
	f("network=10.0.0.0/8", "", "0 0 []")
	f("where=drops>0", "app", "0 0 []")

	if r.API.KickConn(ctx, c.id[:len(c.id)-10]+"4000000000") == nil {
		t.Error("the socket ID of another connection with the same handle is accepted")
	}
	err := r.API.KickConn(ctx, c.id)
	if err != nil {
		t.Fatal(err)
	}
	c.conn.Close()
	other.conn.Close()
	testwait.For(patience).Until(t, "both have closed", func() bool {
		rows, _ := r.API.Closed(ctx, "", 0)
		return len(rows) == 2
	})
	rows, err := r.API.SelectClosed(ctx, pushdapi.Selection{Group: "news", Labels: pushdapi.Labels{SocketID: c.id}}, "", 0)
	if len(rows) != 1 || rows[0].Reason != "kicked" || rows[0].Client != "js/8.4.0" {
		t.Errorf("closed: %+v, %v", rows, err)
	}
}
