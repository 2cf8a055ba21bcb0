package client

import "testing"

func TestBroadcastsAndAssignedGroupsAreResumed(t *testing.T) {
	inWorld(t, Options{}, func(w *world) {
		f := func(hello string, frames []string, want ...string) {
			t.Helper()
			w.line().hello(hello)
			w.line().say(frames...)
			same(t, w.reconnect().query["gpos"], want...)
		}
		const accepts = `,"all_gpos":true`
		f(accepts, []string{`{"gpos":"1","data":0}`, `{"type":"position","group":"a","gpos":"2"}`, `{"group":"b","gpos":"3","data":0}`}, "@1", "a@2", "b@3")
		f(accepts, []string{`{"type":"position","group":"a","gpos":""}`, `{"type":"gap","group":"b","reason":"removed"}`}, "@1")
		f("", nil, "@")
	})
}
