package probe

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const validFields = `"kind":"gc","duration_ns":1000,"max_cpu":0.02`

func TestCheckSibling(t *testing.T) {
	self := executable{"/usr/bin/pushctl", unix.Stat_t{Mode: 0o755}}
	f := func(path string, stat unix.Stat_t, want bool) {
		t.Helper()
		if err := (executable{path, stat}).checkSibling(self, "pushd"); (err == nil) != want {
			t.Errorf("%s %+v: %v", path, stat, err)
		}
	}
	f("/usr/bin/pushd", unix.Stat_t{Mode: 0o755}, true)
	f("/usr/bin/keeper", unix.Stat_t{Mode: 0o755}, false)
	f("/tmp/pushd", unix.Stat_t{Mode: 0o755}, false)
	f("/usr/bin/pushd", unix.Stat_t{Mode: 0o755, Dev: 1}, false)
	f("/usr/bin/pushd", unix.Stat_t{Mode: 0o755, Uid: 1}, false)
	f("/usr/bin/pushd", unix.Stat_t{Mode: 0o775}, false)
	f("/usr/bin/pushd", unix.Stat_t{Mode: 0o757}, false)
}

func FuzzReadRequest(f *testing.F) {
	f.Add("{" + validFields + `,"peers":["127.0.0.1:1"]}`)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := readRequest(strings.NewReader(text))
		if err == nil && (r.Duration <= 0 || r.Duration > pushdapi.ProbeDurationMax || r.MaxCPU <= 0) {
			t.Errorf("accepted %+v", r)
		}
	})
}

// fakeLocks reports one Go lock and one kernel lock, and passes on the options that it gets.
type fakeLocks struct {
	Source
	options chan LockOptions
}

func (s fakeLocks) Locks(_ context.Context, o LockOptions) (*LockReport, error) {
	report := func() *LockReport {
		return &LockReport{Sites: []Site{{Lock: 1}, {Lock: 2, InKernel: true}}, stacks: []Weighted{{Count: 3}}}
	}
	o.Began()
	o.Look(report())
	o.Began, o.Look = nil, nil
	s.options <- o
	return report(), nil
}

func TestRemoteLocksHaveNoKernelAddresses(t *testing.T) {
	source := fakeLocks{options: make(chan LockOptions, 1)}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, err := readRequest(r.Body)
		if err != nil {
			t.Error(err)
		}
		(&responder{encoder: json.NewEncoder(w)}).run(r.Context(), source, request)
	}))
	defer node.Close()
	want := LockOptions{Options: Options{Duration: time.Minute, Interval: time.Second, MaxCPU: 0.1}, Go: true, Kernel: true, Holders: true, By: ByLock, Min: 5}
	var reports []*LockReport
	o := want
	o.Look = func(r *LockReport) { reports = append(reports, r) }
	last, err := Remote{Node: pushdapi.New(node.URL, pushdapi.Options{})}.Locks(t.Context(), o)
	if err != nil || len(reports) != 1 || len(last.Stacks()) != 1 {
		t.Fatalf("%+v after %d partial reports, %v", last, len(reports), err)
	}
	if got := <-source.options; !reflect.DeepEqual(got, want) {
		t.Errorf("options %+v, want %+v", got, want)
	}
	for _, r := range append(reports, last) {
		if r.Sites[0].Lock != 1 || r.Sites[1].Lock != 0 {
			t.Errorf("sites: %+v", r.Sites)
		}
	}
}
