package distributed

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
)

// Source is an item that the node's own files can supply. The keepers' version takes precedence over them, and a
// change of either passes the same check. It is safe for concurrent use.
type Source[E any] struct {
	items *Items
	name  string
	given *knob.Document[[]E]
	check func(inUse, next []E, now time.Time) error // returns why a running node must keep inUse
	own   atomic.Pointer[[]E]                        // of all files

	mu    sync.Mutex
	files []*file[E]
	use   func([]E)
}

// file is a group of files that must fit together, such as certificates and their keys.
type file[E any] struct {
	paths []string
	parse func(contents [][]byte) ([]E, error)
	// admit has the checks of a proposed version, which would be too strict for a start. It may be nil.
	admit func(contents [][]byte, inUse, next []E) error

	contents [][]byte // from which value was parsed; nil before the first load
	value    []E
	failing  error
}

func newSource[E any](i *Items, name string, parse func([]byte) ([]E, error), files ...*file[E]) *Source[E] {
	s := &Source[E]{items: i, name: name, given: declare(i, name, parse)}
	s.files = slices.DeleteFunc(files, func(f *file[E]) bool { return len(f.paths) == 0 })
	s.check = func(_, _ []E, _ time.Time) error { return nil }
	s.own.Store(new([]E))
	i.sources = append(i.sources, s)
	return s
}

func (s *Source[E]) item() string { return s.name }

// Get returns the version in effect, or nil.
func (s *Source[E]) Get() []E {
	if given := s.given.Get(); given != nil {
		return given
	}
	return *s.own.Load()
}

// FromKeepers reports whether the keepers' version is in effect.
func (s *Source[E]) FromKeepers() bool { return s.given.Get() != nil }

// Use calls f with the version in effect, now and after each change. The calls do not overlap. Call it once.
func (s *Source[E]) Use(f func([]E)) {
	apply := func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.use = f
		f(s.Get())
	}
	s.items.c.Registry.OnChange(keeperapi.ConfigPrefix+s.name, func(knob.State) { apply() })
	apply()
}

// Failing returns why the files that would be in effect are not, one error for each group of files.
func (s *Source[E]) Failing() (all []error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		if f.failing != nil && !s.FromKeepers() {
			all = append(all, f.failing)
		}
	}
	return all
}

// Reload takes the files that have changed. If one is refused, its previous content stays in use.
func (s *Source[E]) Reload() {
	s.mu.Lock()
	defer s.mu.Unlock()
	log := s.items.c.Log
	for _, f := range s.files {
		changed, err := s.load(f)
		switch {
		case err != nil && fmt.Sprint(f.failing) != err.Error():
			log.Error("cannot load a changed file; keeping the version in use", "item", s.name, "file", f.paths[0], "err", err)
		case changed || err == nil && f.failing != nil:
			log.Info("reloaded a file", "item", s.name, "file", f.paths[0])
		}
		f.failing = err
		if changed && s.use != nil && !s.FromKeepers() {
			s.use(s.Get())
		}
	}
}

// open loads the files for the first time.
func (s *Source[E]) open() error {
	var all []error
	for _, f := range s.files {
		_, err := s.load(f)
		all = append(all, err)
		if err != nil || f.admit == nil {
			continue
		}
		if err := f.admit(f.contents, nil, f.value); err != nil { // an earlier process may have served with the file
			s.items.c.Log.Warn("using a file that a running node would refuse", "item", s.name, "file", f.paths[0], "err", err)
		}
	}
	return errors.Join(all...)
}

func (s *Source[E]) load(f *file[E]) (changed bool, err error) {
	contents := make([][]byte, len(f.paths))
	for i, path := range f.paths {
		contents[i], err = s.items.c.ReadFile(path)
		if err != nil {
			return false, err
		}
	}
	if slices.EqualFunc(contents, f.contents, bytes.Equal) {
		return false, nil
	}
	next, err := f.parse(contents)
	if err == nil && f.contents != nil {
		err = s.checkFile(f, contents, next)
	}
	if err != nil {
		return false, err
	}
	f.contents, f.value = contents, next
	var own []E
	for _, f := range s.files {
		own = append(own, f.value...)
	}
	s.own.Store(&own)
	s.items.changed.Store(true)
	return true, nil
}

func (s *Source[E]) checkFile(f *file[E], contents [][]byte, next []E) error {
	err := s.check(f.value, next, time.Now())
	if err != nil || f.admit == nil {
		return err
	}
	return f.admit(contents, f.value, next)
}

// versionOf returns the version that a value of the item's knob stands for, or nil if it is unreadable.
func (s *Source[E]) versionOf(id string) []E {
	if id == knob.NoDocument {
		s.Reload()
		return *s.own.Load()
	}
	version, _ := s.given.Load(id) // the registry reports the error
	return version
}

// after returns the version in effect after a change of knobs.
func (s *Source[E]) after(values map[string]string) []E {
	id, changes := values[keeperapi.ConfigPrefix+s.name]
	if !changes {
		return s.Get()
	}
	return s.versionOf(id)
}

// checkChange applies check to a new value of a knob. It accepts all knobs of other items.
func (s *Source[E]) checkChange(item, id string, now time.Time) error {
	if item != s.name {
		return nil
	}
	s.Reload()
	next := s.versionOf(id)
	if next == nil {
		return nil
	}
	return s.check(s.Get(), next, now)
}
