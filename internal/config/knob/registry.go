package knob

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// Registry holds the knobs of one node. Its methods may be called from any
// goroutine; declaring happens while the node is built.
type Registry struct {
	// changing is held for a whole transaction with its watchers, so that
	// watchers see changes in the order of their revisions.
	changing sync.Mutex

	mu       sync.Mutex
	knobs    map[string]*declared
	rules    []rule
	watchers []func() // of all knobs
	revision uint64
}

// NewRegistry returns an empty registry at revision 0.
func NewRegistry() *Registry {
	return &Registry{knobs: map[string]*declared{}}
}

// State is one knob as an operator sees it. The texts are forms that Set
// takes. Unit is empty where Value already carries it (bytes, durations,
// percentages), so that Value + " " + Unit always reads well.
type State struct {
	Name     string
	Type     string // int, bytes, duration, float, bool, enum
	Unit     string
	Help     string
	Value    string
	Default  string
	Min, Max string   // empty for bool and enum
	Values   []string // of bool and enum
	Risk     Risk
	Acts     Acts
	Source   string    // default, config, admin, or what Set was told
	At       time.Time // of the last Set; zero if there was none
	Why      string
	Revision uint64 // of the last change of this knob; 0 if there was none
}

// Bytes returns the value of a knob of the type bytes.
func (s State) Bytes() int64 {
	n, _ := quantity.Whole(s.Value, quantity.Size) // the registry has formatted it
	return n
}

// Get returns one knob. An unknown name is an *Error with a suggestion.
func (r *Registry) Get(name string) (State, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k, err := r.find(name)
	if err != nil {
		return State{}, err
	}
	return k.state(), nil
}

// List returns every knob, sorted by name.
func (r *Registry) List() []State {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]State, 0, len(r.knobs))
	for _, k := range r.knobs {
		all = append(all, k.state())
	}
	slices.SortFunc(all, func(a, b State) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Revision counts the transactions that changed a value since the start.
func (r *Registry) Revision() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.revision
}

// OnChange has f called after each change of the named knob, on the setter's
// goroutine and in the order of revisions. f may read the registry but not set
// in it, and must not block: the setter waits. It panics on an unknown name.
func (r *Registry) OnChange(name string, f func(State)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	k, err := r.find(name)
	if err != nil {
		panic(err)
	}
	k.watchers = append(k.watchers, f)
}

// OnAnyChange is like OnChange for every knob, including those that are declared later.
func (r *Registry) OnAnyChange(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchers = append(r.watchers, f)
}

// DecidesAccess returns Spec.Access of a knob.
func (r *Registry) DecidesAccess(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := r.knobs[name]
	return k != nil && k.spec.Access
}

// find needs r.mu.
func (r *Registry) find(name string) (*declared, error) {
	if k := r.knobs[name]; k != nil {
		return k, nil
	}
	names := make([]string, 0, len(r.knobs))
	for n := range r.knobs {
		names = append(names, n)
	}
	return nil, unknownName(name, names)
}

func (k *declared) state() State {
	s := State{
		Name: k.spec.Name, Type: k.kind.String(), Unit: k.spec.Unit, Help: k.spec.Help,
		Value: k.text(), Default: k.format(k.def),
		Risk: k.spec.Risk, Acts: k.spec.Acts,
		Source: k.source, At: k.at, Why: k.why, Revision: k.revision,
	}
	if k.carriesUnit() {
		s.Unit = ""
	}
	if k.values != nil {
		s.Values = slices.Clone(k.values)
	} else {
		s.Min, s.Max = k.format(k.min), k.format(k.max)
	}
	return s
}

// Change is what a Set did, or would do. Old equals New when the knob had the
// value already.
type Change struct {
	Name     string
	Old, New string // with their unit where the text carries one
	Acts     Acts
	Revision uint64 // of the registry after the change
}

// Txn is one transaction over any number of knobs.
type Txn struct {
	Set    map[string]string // name → text
	Source string            // who: config, admin, …
	Why    string
	// Origins say who and why by name, in place of Source and Why: one
	// transaction may give values of several origins.
	Origins map[string]Origin
	IfRev   uint64 // refuse unless the registry is at this revision; 0 = do not ask
	DryRun  bool   // check everything, change nothing
	// Proposed marks values that a person has just written, to which CheckNewValue applies.
	Proposed bool
}

// Origin is where a value comes from.
type Origin struct{ Source, Why string }

func (t *Txn) origin(name string) Origin {
	if o, ok := t.Origins[name]; ok {
		return o
	}
	return Origin{t.Source, t.Why}
}

// Set parses text and puts it in force. Errors are *Error.
func (r *Registry) Set(name, text, source, why string) (Change, error) {
	return one(r.Apply(Txn{Set: map[string]string{name: text}, Source: source, Why: why}))
}

// Check does what Set would, without the change.
func (r *Registry) Check(name, text string) (Change, error) {
	return one(r.Apply(Txn{Set: map[string]string{name: text}, DryRun: true}))
}

// SetMany sets all of them or none; the error joins every problem found.
func (r *Registry) SetMany(set map[string]string, source, why string) ([]Change, error) {
	return r.Apply(Txn{Set: set, Source: source, Why: why})
}

func one(c []Change, err error) (Change, error) {
	if err != nil {
		return Change{}, err
	}
	return c[0], nil
}

// Apply runs a transaction: all of it or, with an error that joins every
// problem, nothing. The changes are sorted by name. A transaction that changes
// a value raises the revision by one, however many knobs it names. A value set
// to what it is only records source, why and time.
func (r *Registry) Apply(t Txn) ([]Change, error) {
	r.changing.Lock()
	defer r.changing.Unlock()
	changes, told, err := r.apply(t)
	for _, call := range told {
		call()
	}
	return changes, err
}

// edit is one assignment of a transaction, checked.
type edit struct {
	k    *declared
	bits int64
	list *list
}

func (k *declared) edit(text string) (edit, error) {
	if k.isList() {
		return k.parseList(text)
	}
	bits, err := k.parse(text)
	return edit{k: k, bits: bits}, err
}

func (e edit) text() string {
	if e.list != nil {
		return e.list.text
	}
	return e.k.format(e.bits)
}

// text is the value in force.
func (k *declared) text() string { return edit{k, k.cell.bits.Load(), k.cell.list.Load()}.text() }

func (r *Registry) apply(t Txn) (changes []Change, told []func(), err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	edits, err := r.check(t)
	if err != nil {
		return nil, nil, err
	}
	revision := r.revision
	if slices.ContainsFunc(edits, func(e edit) bool { return e.bits != e.k.cell.bits.Load() }) {
		revision++
	}
	for _, e := range edits {
		changes = append(changes, Change{Name: e.k.spec.Name, Old: e.k.text(),
			New: e.text(), Acts: e.k.spec.Acts, Revision: revision})
	}
	if t.DryRun {
		return changes, nil, nil
	}
	r.revision = revision
	now := time.Now()
	for _, e := range edits {
		from := t.origin(e.k.spec.Name)
		e.k.source, e.k.why, e.k.at = from.Source, from.Why, now
		if e.bits == e.k.cell.bits.Load() {
			continue
		}
		e.k.cell.bits.Store(e.bits)
		e.k.cell.list.Store(e.list)
		e.k.revision = revision
		state := e.k.state()
		for _, f := range e.k.watchers {
			told = append(told, func() { f(state) })
		}
		told = append(told, r.watchers...)
	}
	return changes, told, nil
}

// check parses and judges a transaction; it needs r.mu.
func (r *Registry) check(t Txn) ([]edit, error) {
	if t.IfRev != 0 && t.IfRev != r.revision {
		return nil, staleRevision(t.IfRev, r.revision)
	}
	var edits []edit
	var problems []error
	for _, name := range slices.Sorted(maps.Keys(t.Set)) {
		k, err := r.find(name)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		e, err := k.edit(t.Set[name])
		if t.Proposed {
			err = cmp.Or(CheckNewValue(name, t.Set[name], slices.Collect(maps.Keys(r.knobs))), err)
		}
		if err != nil {
			problems = append(problems, err)
			continue
		}
		edits = append(edits, e)
	}
	if len(problems) == 0 {
		problems = r.broken(edits)
	}
	switch len(problems) {
	case 0:
		return edits, nil
	case 1:
		return nil, problems[0]
	}
	return nil, errors.Join(problems...)
}

// Values are the values as they would be after a transaction. A rule must ask
// these and not the handles; it asks by handle, so that it cannot misspell a knob.
type Values struct{ after map[*declared]int64 }

func (v Values) bits(c *cell) int64 {
	if b, ok := v.after[c.k]; ok {
		return b
	}
	return c.bits.Load()
}

// Int returns the value that h would have.
func (v Values) Int(h *Int) int64 { return v.bits(&h.cell) }

// Duration returns the value that h would have.
func (v Values) Duration(h *Duration) time.Duration { return time.Duration(v.bits(&h.cell)) }

// Float returns the value that h would have.
func (v Values) Float(h *Float) float64 { return ffrom(v.bits(&h.cell)) }

// Bool returns the value that h would have.
func (v Values) Bool(h *Bool) bool { return v.bits(&h.cell) != 0 }

// Enum returns the index that h would have.
func (v Values) Enum(h *Enum) int { return int(v.bits(&h.cell)) }

type rule struct {
	sentence string
	holds    func(Values) bool
}

// Constrain adds a rule over several knobs, checked before each change. The
// sentence is the error when it does not hold, so it names the knobs:
// "heartbeat.ping must be shorter than heartbeat.timeout". It panics when the
// values in force break the rule, which at declaration are the defaults.
func (r *Registry) Constrain(sentence string, holds func(Values) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !holds(Values{}) {
		panic("the knob defaults violate a constraint: " + sentence)
	}
	r.rules = append(r.rules, rule{sentence, holds})
}

// broken returns an error per rule that the edits would break; it needs r.mu.
func (r *Registry) broken(edits []edit) []error {
	v := Values{after: make(map[*declared]int64, len(edits))}
	for _, e := range edits {
		v.after[e.k] = e.bits
	}
	var problems []error
	for _, rule := range r.rules {
		if !rule.holds(v) {
			problems = append(problems, brokenRule(rule.sentence, edits))
		}
	}
	return problems
}
