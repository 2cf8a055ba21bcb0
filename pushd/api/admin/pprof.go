package admin

import (
	"io"
	"net/http"
	"net/http/pprof"
	"net/url"
	"runtime"
	"slices"
	"strconv"
	"sync"

	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// ProfileMax bounds how long a profile watches, in seconds.
const ProfileMax = 60

func profileKinds() []string {
	return []string{"allocs", "block", "goroutine", "heap", "mutex", "profile", "threadcreate", "trace"}
}

func (a *API) profiles(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	for _, kind := range profileKinds() {
		io.WriteString(w, "/debug/pprof/"+kind+"\n")
	}
	io.WriteString(w, "?seconds=1…"+strconv.Itoa(ProfileMax)+" returns a profile of that many seconds\n")
	return nil
}

// profile serves one profile in the form of go tool pprof or go tool trace.
func (a *API) profile(w http.ResponseWriter, r *http.Request) error {
	kind := r.PathValue("kind")
	if !slices.Contains(profileKinds(), kind) {
		return refuse(http.StatusNotFound, "not_found", "there is no profile %q; choose one of %s", kind, list(profileKinds()))
	}
	q, err := profileQuery(r, kind)
	if err != nil {
		return err
	}
	if q.Has("seconds") {
		// Profiles that are taken at the same time would show each other.
		if !a.profiling.TryLock() {
			return busy("another timed profile is running; retry when it is done")
		}
		defer a.profiling.Unlock()
		defer a.waits.sample(kind)()
	} else {
		if err := a.downloads.enter(0); err != nil {
			return err
		}
		defer a.downloads.leave()
	}
	servePprof(w, r, kind, q)
	return nil
}

// profileQuery checks the parameters: what net/http/pprof cannot read it
// ignores, and the text of all goroutines it would print.
func profileQuery(r *http.Request, kind string) (url.Values, error) {
	q, err := query(r, "seconds", "debug", "gc")
	if err != nil {
		return nil, err
	}
	seconds, err := number(q, "seconds", ProfileMax)
	if err != nil {
		return nil, err
	}
	if seconds == 0 && (kind == "profile" || kind == "trace") {
		seconds = map[string]int{"profile": 10, "trace": 1}[kind]
	}
	clean := url.Values{}
	if seconds > 0 {
		clean.Set("seconds", strconv.Itoa(seconds))
	}
	switch debug := q.Get("debug"); debug {
	case "", "0":
	case "1":
		if seconds > 0 {
			return nil, badQuery("debug=1 cannot be combined with seconds; remove one of them")
		}
		clean.Set("debug", "1")
	default:
		return nil, refuse(http.StatusBadRequest, "stalls",
			"debug=%s is not supported, because dumping all goroutines as text pauses the process; omit debug and read the profile with go tool pprof -traces", debug)
	}
	switch gc := q.Get("gc"); gc {
	case "", "0":
	case "1":
		clean.Set("gc", "1")
	default:
		return nil, badQuery("gc=%s: use gc=1 to collect garbage first, or omit the parameter", gc)
	}
	return clean, nil
}

// servePprof asks net/http/pprof with the parameters that were checked.
func servePprof(w http.ResponseWriter, r *http.Request, kind string, q url.Values) {
	r = r.Clone(r.Context())
	r.URL.RawQuery, r.Form, r.PostForm = q.Encode(), nil, nil
	switch kind {
	case "profile":
		pprof.Profile(w, r)
	case "trace":
		pprof.Trace(w, r)
	default:
		pprof.Handler(kind).ServeHTTP(w, r)
	}
}

// Rates at which waiting is sampled while a profile of it is timed and its
// knob is at 0.
const (
	mutexFraction = 20     // one of so many waits for a lock
	blockRate     = 10_000 // on average one sample per so many ns of waiting
)

// waits says how much of waiting for locks and channels the runtime samples.
// The rates belong to the process: of two APIs in it the last one to set them
// counts.
type waits struct {
	limits *Knobs

	mu           sync.Mutex
	timed        string // kind of the profile that is timed now
	mutex, block int    // in force by this API
}

// obey puts the knobs in force, and their changes if r has declared them.
func (w *waits) obey(r *knob.Registry, limits *Knobs) {
	w.limits = limits
	w.set()
	for _, name := range []string{limits.Mutex.Name(), limits.Block.Name()} {
		if _, err := r.Get(name); err == nil {
			r.OnChange(name, func(knob.State) { w.set() })
		}
	}
}

// sample has the runtime sample what a timed profile of waiting shows and
// returns what ends it. The caller sees to it that one profile is timed at once.
func (w *waits) sample(kind string) (stop func()) {
	w.time(kind)
	return func() { w.time("") }
}

func (w *waits) time(kind string) {
	w.mu.Lock()
	w.timed = kind
	w.mu.Unlock()
	w.set()
}

// set tells the runtime only what has changed: the rates may be somebody
// else's.
func (w *waits) set() {
	w.mu.Lock()
	defer w.mu.Unlock()
	mutex, block := int(w.limits.Mutex.Get()), int(w.limits.Block.Get())
	if w.timed == "mutex" && mutex == 0 {
		mutex = mutexFraction
	}
	if w.timed == "block" && block == 0 {
		block = blockRate
	}
	if mutex != w.mutex {
		runtime.SetMutexProfileFraction(mutex)
		w.mutex = mutex
	}
	if block != w.block {
		runtime.SetBlockProfileRate(block)
		w.block = block
	}
}
