// Package counter derives what a node does with a counter from the counter's declaration.
//
// A counter is a uint64 field with a help tag in a struct of the API:
//
//	Pings uint64 `json:"pings" record:"pings" metric:"pushd_pings_total" help:"Heartbeats sent."`
//
// The code that counts increments that field in its own copy of the struct. The sum over event loops or
// shards, the metric, the recorder's field and the handover during an upgrade all follow from the tags.
package counter

import (
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"unsafe"
)

// Counter is the declaration of one counter in the struct T.
type Counter[T any] struct {
	Name   string // in JSON and in the handover
	Record string // in the recorder; empty if the counter is not recorded
	Metric string // in /metrics; empty if the counter has no metric
	Unit   string
	Help   string

	offset uintptr
}

// In returns the counter's field in v. It uses no reflection, because the broker sums after each request.
func (c *Counter[T]) In(v *T) *uint64 {
	return (*uint64)(unsafe.Add(unsafe.Pointer(v), c.offset))
}

// Set is all counters of the struct T, in the order of its fields.
type Set[T any] []Counter[T]

// Of reads the declarations in T. It panics if a field with a help tag is not a uint64 with a JSON name.
func Of[T any]() Set[T] {
	var set Set[T]
	for field := range reflect.TypeFor[T]().Fields() {
		help := field.Tag.Get("help")
		if help == "" {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" || field.Type.Kind() != reflect.Uint64 {
			panic(fmt.Sprintf("counter: the field %s must be a uint64 with a JSON name", field.Name))
		}
		set = append(set, Counter[T]{
			Name:   name,
			Record: field.Tag.Get("record"),
			Metric: field.Tag.Get("metric"),
			Unit:   field.Tag.Get("unit"),
			Help:   help,
			offset: field.Offset,
		})
	}
	return set
}

// Add adds the counters in from to those in to. Other goroutines may increment from with atomic.AddUint64.
func (s Set[T]) Add(to, from *T) {
	for i := range s {
		*s[i].In(to) += atomic.LoadUint64(s[i].In(from))
	}
}

// Each calls f with the name and the field of each counter in v.
func (s Set[T]) Each(v *T, f func(name string, field *uint64)) {
	for i := range s {
		f(s[i].Name, s[i].In(v))
	}
}
