// Package knob holds typed settings that change while the process runs. A room
// declares its knobs once, keeps the handles and reads them; nothing is
// reloaded. Reading is one atomic load and allocates nothing.
//
// A Registry is a value: two nodes in one process have two.
package knob

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"sync/atomic"
	"time"
)

// Spec says what a knob is. Name is dotted, lower case, with the unit last
// (queue.bytes_max). Unit is what a plain number counts ("messages",
// "percent"); it may be empty. Help is one sentence for the operator.
type Spec struct {
	Name string
	Unit string
	Help string
	Risk Risk
	Acts Acts
	// Access marks a knob that decides who may connect, or what they may read. A crash soon after a change never
	// reverts it, because that could give back a right that the operator has taken away.
	Access bool
}

// Risk says how careful an operator should be.
type Risk uint8

// The risks.
const (
	Low    Risk = iota // cannot hurt clients
	Medium             // may drop messages or slow some clients
	High               // may close connections or starve the node
)

var riskNames = [...]string{"low", "medium", "high"}

func (r Risk) String() string { return wordAt(riskNames[:], int(r)) }

// Acts says when a change is obeyed.
type Acts uint8

// The moments.
const (
	Live     Acts = iota // at once, on connections that are open too
	NewConns             // for connections opened from now on
	Restart              // when the process starts next
)

var actsNames = [...]string{"live", "new connections", "restart"}

func (a Acts) String() string { return wordAt(actsNames[:], int(a)) }

func wordAt(words []string, i int) string {
	if i < len(words) {
		return words[i]
	}
	return "unknown"
}

// cell is the value of a knob of any kind as 64 bits: integers, bytes and
// durations (ns) as they are, floats by math.Float64bits, bools as 0 or 1,
// enums as the index.
type cell struct {
	bits atomic.Int64
	list atomic.Pointer[list] // of a List
	k    *declared
}

// Name returns the knob's name, for messages that say what to turn.
func (c *cell) Name() string { return c.k.spec.Name }

// Int is the handle of a whole number, also of a size in bytes.
type Int struct{ cell }

// Get returns the value in force.
func (h *Int) Get() int64 { return h.bits.Load() }

// IsDefault reports whether the value in force equals the default.
func (h *Int) IsDefault() bool { return h.Get() == h.k.def }

// RaiseDefault adapts the default to a large machine, within the knob's range. Call it before the knob is set or read.
func (h *Int) RaiseDefault(def int64) {
	h.k.def = min(max(h.k.def, def), h.k.max)
	h.bits.Store(h.k.def)
}

// Duration is the handle of a span of time.
type Duration struct{ cell }

// Get returns the value in force.
func (h *Duration) Get() time.Duration { return time.Duration(h.bits.Load()) }

// Float is the handle of a real number; it is never NaN nor infinite.
type Float struct{ cell }

// Get returns the value in force.
func (h *Float) Get() float64 { return math.Float64frombits(uint64(h.bits.Load())) }

// Bool is the handle of a switch.
type Bool struct{ cell }

// Get returns the value in force.
func (h *Bool) Get() bool { return h.bits.Load() != 0 }

// Enum is the handle of a choice among words.
type Enum struct{ cell }

// Get returns the index of the value in force among the declared values.
func (h *Enum) Get() int { return int(h.bits.Load()) }

// kind is the type of a knob's value.
type kind uint8

const (
	kindInt kind = iota
	kindBytes
	kindDuration
	kindFloat
	kindBool
	kindEnum
)

var kindNames = [...]string{"int", "bytes", "duration", "float", "bool", "enum"}

func (k kind) String() string { return wordAt(kindNames[:], int(k)) }

// declared is one knob: static after construction except the last block, which
// the registry's mutex guards.
type declared struct {
	spec          Spec
	kind          kind
	def, min, max int64 // as bits, see cell
	values        []string
	read          func(words []string) (any, error) // of a List
	cell          *cell

	source   string
	why      string
	at       time.Time
	revision uint64
	watchers []func(State)
}

// Int declares a whole number between min and max inclusive. Like every
// declaration it panics when the name is taken or the default is out of range:
// both are mistakes of the programmer that the first test finds.
func (r *Registry) Int(s Spec, def, min, max int64) *Int {
	h := &Int{}
	r.declare(&h.cell, &declared{spec: s, kind: kindInt, def: def, min: min, max: max})
	return h
}

// Bytes declares a size in bytes, written 64KiB or 64KB.
func (r *Registry) Bytes(s Spec, def, min, max int64) *Int {
	h := &Int{}
	r.declare(&h.cell, &declared{spec: s, kind: kindBytes, def: def, min: min, max: max})
	return h
}

// Duration declares a span of time, written 250ms or 1m30s.
func (r *Registry) Duration(s Spec, def, min, max time.Duration) *Duration {
	h := &Duration{}
	r.declare(&h.cell, &declared{spec: s, kind: kindDuration, def: int64(def), min: int64(min), max: int64(max)})
	return h
}

// Float declares a real number; with the unit percent it may be written 5%.
func (r *Registry) Float(s Spec, def, min, max float64) *Float {
	h := &Float{}
	r.declare(&h.cell, &declared{spec: s, kind: kindFloat, def: fbits(def), min: fbits(min), max: fbits(max)})
	return h
}

// Bool declares a switch, written on or off.
func (r *Registry) Bool(s Spec, def bool) *Bool {
	h := &Bool{}
	d := int64(0)
	if def {
		d = 1
	}
	r.declare(&h.cell, &declared{spec: s, kind: kindBool, def: d, max: 1, values: boolWords})
	return h
}

// Enum declares a choice among words; def is an index into values.
func (r *Registry) Enum(s Spec, def int, values []string) *Enum {
	h := &Enum{}
	r.declare(&h.cell, &declared{spec: s, kind: kindEnum, def: int64(def),
		max: int64(len(values) - 1), values: slices.Clone(values)})
	return h
}

var nameForm = regexp.MustCompile(`^[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)+$`)

func (r *Registry) declare(c *cell, k *declared) {
	if err := k.sound(); err != nil {
		panic(err.Error())
	}
	k.attach(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.knobs[k.spec.Name] != nil {
		panic("knob " + k.spec.Name + " is declared twice")
	}
	r.knobs[k.spec.Name] = k
}

// sound judges the declaration itself.
func (k *declared) sound() error {
	name := k.spec.Name
	if !nameForm.MatchString(name) {
		return fmt.Errorf("knob %q: a name must be lower-case words separated by dots, such as queue.bytes_max", name)
	}
	if !k.holds(k.def) {
		return fmt.Errorf("knob %s: the default %s is outside %s", name, k.format(k.def), k.rangeText())
	}
	return nil
}

// attach gives the knob the cell that its handle reads.
func (k *declared) attach(c *cell) {
	c.k, k.cell, k.source = k, c, "default"
	c.bits.Store(k.def)
}

// holds tells whether the bits are a value within the declared range.
func (k *declared) holds(bits int64) bool {
	if k.kind == kindFloat {
		v := ffrom(bits)
		return !math.IsNaN(v) && v >= ffrom(k.min) && v <= ffrom(k.max)
	}
	return bits >= k.min && bits <= k.max
}

func fbits(v float64) int64    { return int64(math.Float64bits(v)) }
func ffrom(bits int64) float64 { return math.Float64frombits(uint64(bits)) }
