package store

import "testing"

func TestAppendTail(t *testing.T) {
	f := func(group bool, data, want string) {
		t.Helper()
		m := Message{Group: group, Seq: 7, Time: 9, Data: []byte(data)}
		got := m.AppendTail(nil)
		if string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if n := testing.AllocsPerRun(100, func() { m.AppendTail(got[:0]) }); n != 0 {
			t.Errorf("%v allocations", n)
		}
	}
	f(false, `"user":"u","data":1}`, `"user":"u","time":9,"data":1}`)
	f(true, `"group":"g","data":{"a":1,"data":2}}`, `"group":"g","time":9,"store_seq":7,"data":{"a":1,"data":2}}`)
	f(false, `"user":",\"data\":","data":1}`, `"user":",\"data\":","time":9,"data":1}`)
	f(false, `damaged`, `damaged`)
}
