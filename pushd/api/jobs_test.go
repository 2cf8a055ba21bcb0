package api

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/broker"
	"github.com/pushfleet/pushfleet/pushd/broker/jobs"
	"github.com/pushfleet/pushfleet/pushd/gateway/apps"
)

// records is an inbox that keeps nothing but jobs, for one goroutine at a time.
type records struct {
	broker.Inbox
	values map[string][]byte
}

func (records) Keeps() bool                  { return true }
func (records) Drop(context.Context, string) {}

func (records) Follow(_ context.Context, _ string, groups []string, _ bool) ([]string, error) {
	return groups, nil
}

func (s records) Get(_ context.Context, key string) ([]byte, uint64, error) {
	return s.values[key], uint64(len(s.values[key])), nil
}

func (s records) Put(_ context.Context, key string, value []byte, _ uint64) (bool, error) {
	s.values[key] = value
	return true, nil
}

func (r *rig) withJobs() {
	s := records{values: map[string][]byte{}}
	r.Inbox, r.api.Jobs = s, jobs.New(jobs.Config{Store: s, Knobs: jobs.NewKnobs(r.Registry)})
}

func TestJobs(t *testing.T) {
	r := newRig(t)
	f := func(method, path, body string, status int, want string) {
		t.Helper()
		if code, text := r.call(method, "/v1/jobs"+path, body); code != status || !strings.Contains(text, want) {
			t.Errorf("%s %s %.80s: %d %s", method, path, body, code, text)
		}
	}
	start := func(fields string, status int, want string) {
		t.Helper()
		f("POST", "", `{"data":1,"rate":10`+fields+`}`, status, want)
	}
	start(``, 404, "no_inbox")
	r.withJobs()
	r.Apps = apps.New(r.Registry, []string{"shop"})
	for i := range uint32(90_000) { // more than a page in each shard
		h := push.MakeHandle(0, 0, 10+i, 1)
		if _, err := r.Router.Login(fmt.Sprint("shop:", i), h, 0, nil); err != nil {
			t.Fatal(err)
		}
	}
	left := push.MakeHandle(0, 0, 9, 1)
	link, _ := r.Router.Login("shop:left", left, 0, nil)
	r.Router.Drop(left, link)
	start(`,"id":"all"`, 200, `"users":90003,`)
	start(`,"app":"shop"`, 200, `"users":90000,`)
	start(`,"users":["a","b","a"]`, 200, `"users":2,`)
	start(`,"users":[]`, 200, `"users":0,`)
	start(`,"users":[1,2]`, 400, "has a number where a string in double quotes is expected")
	start(`,"ttl":"soon"`, 400, "is not a duration such as")
	start(`,"ttl":"3600"`, 400, "seconds without quotes")
	start(`,"users":null`, 400, "specify a target")
	start(`,"group":""`, 400, "specify a target")
	start(`,"app":"shpo"`, 400, "no application")
	start(`,"app":"shop","group":"g"`, 400, "bad_target")
	start(`,"grup":"g"`, 400, "grup")
	start(`,"class":"odd"`, 400, "class")
	start(`,"data":"`+strings.Repeat("x", 70_000)+`"`, 413, "message.bytes_max")
	f("POST", "", `{"rate":10}`, 400, "no_data")
	f("PATCH", "/all", `{"state":"done"}`, 400, "state must")
	f("PATCH", "/all", `{"state":"paused"}`, 200, `"paused"`)
	f("GET", "/all", "", 200, `"paused"`)
	f("GET", "/none", "", 404, "no such job")
	f("GET", "", "", 200, `{"jobs":[{"id":"all"`)
}
