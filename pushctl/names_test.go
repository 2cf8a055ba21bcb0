package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushctl/app"
	"github.com/pushfleet/pushfleet/pushctl/app/apptest"
	"github.com/pushfleet/pushfleet/pushctl/conns"
	"github.com/pushfleet/pushfleet/pushctl/storage"
)

// runWithNames runs a command against a node that refuses the name "refused", and of whose fleet one node misses the
// name "missed". It returns the exit status, the output and the node's requests.
func runWithNames(stdin string, args ...string) (status int, output string, requests []string) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			apptest.Answer(w, pushdapi.Version{})
			return
		}
		body, _ := io.ReadAll(r.Body)
		request := strings.TrimSpace(r.URL.Path + " " + string(body))
		requests = append(requests, request)
		switch {
		case strings.Contains(request, "refused"):
			apptest.Refuse(w, http.StatusForbidden, "scope", "no")
		case strings.Contains(request, "missed"):
			apptest.Answer(w, pushdapi.Erased{UnansweredNodes: []string{"gw-2"}})
		default:
			var order pushdapi.EraseOrder
			_ = json.Unmarshal(body, &order)
			apptest.Answer(w, pushdapi.Erased{Complete: true, Messages: uint64(len(order.Users))})
		}
	}))
	var out strings.Builder
	e := app.Blank()
	e.In, e.Out, e.Err = strings.NewReader(stdin), &out, &out
	status = app.Run(append(args, "--node", node.URL), e, storage.Erase, storage.Delete, conns.Revoke, conns.Kick)
	node.Close()
	return status, out.String(), requests
}

func TestMisreadNamesChangeNothing(t *testing.T) {
	for _, command := range []string{"erase ann", "revoke", "revoke ann --group", "revoke ann --login", "kick --bar 1h --user",
		"delete --all --user", "delete --all --group", "delete --all --prefix", "delete --user ann --id"} {
		for _, name := range []string{"\ufeffu-1", "jos\xe9", "u-1\r", "u-1 ", "u-1,u-2", ""} {
			if status, out, requests := runWithNames("", append(strings.Fields(command), name)...); status != app.ExitUsage || requests != nil {
				t.Errorf("%s %q: exit status %d after %q: %s", command, name, status, requests, out)
			}
		}
		if status, out, _ := runWithNames("", append(strings.Fields(command), "cn=a,dc=b", "--exact")...); status != app.ExitFine {
			t.Errorf("%s with --exact: exit status %d: %s", command, status, out)
		}
	}
}

func TestNamesFromFiles(t *testing.T) {
	f := func(command, file string, wantStatus int, says, wantRequests string) {
		t.Helper()
		status, out, requests := runWithNames(file, strings.Fields(command)...)
		if got := strings.Join(requests, " | "); status != wantStatus || !strings.Contains(out, says) || got != wantRequests {
			t.Errorf("%s with %q: exit status %d after %s: %s", command, file, status, got, out)
		}
	}
	f("erase --users-file -", "\ufeffu-1\r\njosé\r\n", app.ExitFine, "", `/v1/erase {"users":["u-1","josé"]}`)
	f("erase --users-file -", "\xff\xfea\x00\r\x00\n\x00b\x00", app.ExitFine, "", `/v1/erase {"users":["a","b"]}`)
	f("erase --users-file -", "anna\r\njos\xe9\r\n", app.ExitUsage, "line 2", "")
	f("erase ann --users-file -", "bob", app.ExitUsage, "either", "")
	f("erase", "", app.ExitUsage, "either", "")
	f("revoke --users-file - --column id", "name;id\r\nAnn;a\r\nBob;b\r\n", app.ExitFine, "revoked for 2 users", "/v1/users/a/tokens | /v1/users/b/tokens")
	f("revoke --users-file -", "missed\nb", app.ExitPartial, "gw-2", "/v1/users/missed/tokens | /v1/users/b/tokens")
	f("revoke --users-file -", "a\nrefused\nb", app.ExitPartial, "after 1 of 3", "/v1/users/a/tokens | /v1/users/refused/tokens")
	f("delete --groups-file - --all", "a\nb", app.ExitFine, "deleted", `/v1/delete {"group":"a","all":true} | /v1/delete {"group":"b","all":true}`)
	f("delete --user u --ids-file -", "missed\nb", app.ExitPartial, "gw-2", `/v1/delete {"user":"u","id":"missed"} | /v1/delete {"user":"u","id":"b"}`)
	f("delete --user u --users-file - --all", "a", app.ExitUsage, "only one file", "")
}

func TestLongListIsErasedInParts(t *testing.T) {
	var users strings.Builder
	for i := range 2 * pushdapi.EraseMax {
		fmt.Fprintln(&users, i)
	}
	f := func(file string, wantStatus int, says string) {
		t.Helper()
		if status, out, requests := runWithNames(file, "erase", "--users-file", "-"); status != wantStatus || !strings.Contains(out, says) || len(requests) != 3 {
			t.Errorf("exit status %d after %d requests: %s", status, len(requests), out)
		}
	}
	f(users.String()+"a\nb", app.ExitFine, "2,002 stored messages")
	f("missed\n"+users.String(), app.ExitPartial, "not been erased on all nodes")
	f(users.String()+"refused", app.ExitPartial, "after 2000 of 2001")
}
