package api

import (
	"strings"
	"testing"
)

func TestUnclearDeletionsAreRefused(t *testing.T) {
	r := newRig(t)
	f := func(path, body string, status int) {
		t.Helper()
		if got, text := r.call("POST", path, body); got != status || r.Router.Revocations.Any() {
			t.Errorf("%s %.80s: %d %s, want %d and no deletion", path, body, got, text, status)
		}
	}
	f("/v1/delete", `{}`, 400)
	f("/v1/delete", `{"group":"room"}`, 400)
	f("/v1/delete", `{"group":"room","id":""}`, 400)
	f("/v1/delete", `{"group":"room","id":"m","all":true}`, 400)
	f("/v1/delete", `{"group":"room","id":"m","seq":1,"all":true}`, 400)
	f("/v1/delete", `{"group":"room","user":"ann","all":true}`, 400)
	f("/v1/delete", `{"group":"room:*","all":true}`, 400)
	f("/v1/delete", `{"prefix":"","all":true}`, 400)
	f("/v1/delete", `{"prefix":"acme:*","all":true}`, 400)
	f("/v1/delete", `{"prefix":"acme:","id":"m"}`, 400)
	f("/v1/delete", `{"group":"room","all":true,"before":5}`, 400)
	f("/v1/delete", `{"group":"room","seq":7}`, 404)
	f("/v1/delete", `{"prefix":"jos\udce9:","all":true}`, 400)
	f("/v1/erase", `{"users":["ann","jos\udce9"]}`, 400)
	f("/v1/erase", "{\"user\":\"jos\xe9\"}", 400)
	f("/v1/erase", `{"users":[]}`, 400)
	f("/v1/erase", `{"users":["ann",""]}`, 400)
	f("/v1/erase", `{"user":"ann","users":["bob"]}`, 400)
	f("/v1/erase", `{"users":[`+strings.Repeat(`"u",`, 1000)+`"u"]}`, 400)
}
