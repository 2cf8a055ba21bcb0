package knob

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Bind declares a knob for each field of a struct that has a tag knob, and puts
// the handle into the field. into is a pointer to the struct; structs within it
// are bound too. A field is a *Int, *Duration, *Float, *Bool or *Enum:
//
//	type settings struct {
//		Timeout *knob.Duration `knob:"shop.timeout" default:"1s" min:"10ms" max:"1m" help:"Wait for the shop."`
//		Cache   *knob.Int      `knob:"shop.cache_max" unit:"bytes" default:"64MiB" min:"1MiB" max:"4GiB"`
//		Policy  *knob.Enum     `knob:"shop.policy" default:"wait" values:"wait,refuse" risk:"medium" acts:"restart"`
//	}
//
// Texts are read as Set reads them. The unit bytes makes a size of an *Int;
// numbers and times need min and max, choices need values. risk is low, medium
// or high, acts is live, new connections or restart; the first is meant when
// none is given. The error joins what is wrong with every field; then nothing
// is declared.
func Bind(r *Registry, into any) error {
	v := reflect.ValueOf(into)
	if v.Kind() != reflect.Pointer || v.IsNil() || v.Elem().Kind() != reflect.Struct {
		return fmt.Errorf("knobs must be bound to a pointer to a struct, not to %T", into)
	}
	var b binding
	b.walk(v.Elem())
	if len(b.problems) == 0 && len(b.fields) == 0 {
		return fmt.Errorf("%T has no field with a knob tag", into)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	b.judgeNames(r)
	if len(b.problems) > 0 {
		return errors.Join(b.problems...)
	}
	for _, f := range b.fields {
		f.attach()
		r.knobs[f.knob.spec.Name] = f.knob
	}
	return nil
}

// binding gathers the fields of one struct.
type binding struct {
	fields   []bound
	problems []error
}

type bound struct {
	knob  *declared
	field reflect.Value
}

func (b *binding) walk(v reflect.Value) {
	for at, field := range v.Fields() {
		_, tagged := at.Tag.Lookup("knob")
		switch {
		case tagged && !at.IsExported():
			b.refuse(at, errors.New("is not exported: start its name with a capital letter"))
		case tagged:
			k, err := declaredBy(at)
			if err != nil {
				b.refuse(at, err)
				continue
			}
			b.fields = append(b.fields, bound{k, field})
		case field.Kind() == reflect.Struct && at.IsExported():
			b.walk(field)
		}
	}
}

func (b *binding) refuse(at reflect.StructField, err error) {
	b.problems = append(b.problems, fmt.Errorf("field %s: %w", at.Name, err))
}

// judgeNames finds names that are taken; it needs r.mu.
func (b *binding) judgeNames(r *Registry) {
	seen := map[string]bool{}
	for _, f := range b.fields {
		name := f.knob.spec.Name
		if r.knobs[name] != nil || seen[name] {
			b.problems = append(b.problems, fmt.Errorf("knob %s is declared twice", name))
		}
		seen[name] = true
	}
}

// attach makes the handle.
func (f bound) attach() {
	h := reflect.New(f.field.Type().Elem())
	f.field.Set(h)
	f.knob.attach(h.Interface().(handle).cellOf())
}

// handle is any of the handles.
type handle interface{ cellOf() *cell }

func (c *cell) cellOf() *cell { return c }

// declaredBy reads a field's type and tags.
func declaredBy(at reflect.StructField) (*declared, error) {
	tag := at.Tag.Get
	d := State{Name: tag("knob"), Unit: tag("unit"), Default: tag("default"), Min: tag("min"), Max: tag("max")}
	switch at.Type {
	case reflect.TypeFor[*Int]():
		if d.Type = "int"; d.Unit == "bytes" {
			d.Type, d.Unit = "bytes", ""
		}
	case reflect.TypeFor[*Duration]():
		d.Type = "duration"
	case reflect.TypeFor[*Float]():
		d.Type = "float"
	case reflect.TypeFor[*Bool]():
		d.Type = "bool"
	case reflect.TypeFor[*Enum]():
		d.Type = "enum"
		d.Values = slices.DeleteFunc(strings.Split(tag("values"), ","), func(s string) bool { return s == "" })
	default:
		return nil, fmt.Errorf("has the unsupported type %s: use *knob.Int, Duration, Float, Bool or Enum", at.Type)
	}
	k, err := d.declared()
	if err != nil {
		return nil, err
	}
	k.spec.Help = tag("help")
	risk, err1 := wordIn(tag("risk"), "risk", riskNames[:])
	acts, err2 := wordIn(tag("acts"), "acts", actsNames[:])
	def, err3 := k.parse(d.Default)
	k.spec.Risk, k.spec.Acts, k.def = Risk(risk), Acts(acts), def
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	return k, k.sound()
}

// wordIn finds a tag's word; none is the first.
func wordIn(word, tag string, words []string) (int, error) {
	if word == "" {
		return 0, nil
	}
	at := slices.Index(words, word)
	if at < 0 {
		return 0, fmt.Errorf("the tag %s has the invalid value %q; valid values are %s", tag, word, orList(words))
	}
	return at, nil
}

// Canonical turns what people write (1.5MiB, 1,024, true) into the text that a
// node which declares d prints (1536KiB, 1024, on); of d only the declaration
// counts. A text that such a node
// would refuse is an *Error in the same words.
func Canonical(d State, text string) (string, error) {
	k, err := d.declared()
	if err != nil {
		return "", err
	}
	e, err := k.edit(text)
	if err != nil {
		return "", err
	}
	return e.text(), nil
}

// declared reads a declaration back from its texts.
func (d State) declared() (*declared, error) {
	at := slices.Index(kindNames[:], d.Type)
	if at < 0 {
		return nil, fmt.Errorf("knob %s: unknown type %q; valid types are %s", d.Name, d.Type, orList(kindNames[:]))
	}
	k := &declared{spec: Spec{Name: d.Name, Unit: d.unit()}, kind: kind(at), values: d.Values}
	switch k.kind {
	case kindBool:
		k.values = boolWords
		fallthrough
	case kindEnum:
		if len(k.values) == 0 {
			return nil, fmt.Errorf("knob %s: an enum knob needs a list of values", d.Name)
		}
		k.max = int64(len(k.values) - 1)
		return k, nil
	}
	k.values = nil
	for _, bound := range []struct {
		what, text string
		into       *int64
	}{{"minimum", d.Min, &k.min}, {"maximum", d.Max, &k.max}} {
		bits, err := k.parseBits(strings.TrimSpace(bound.text))
		if err != nil {
			return nil, fmt.Errorf("knob %s: the declared %s %q %w", d.Name, bound.what, bound.text, err)
		}
		*bound.into = bits
	}
	return k, nil
}

// unit finds the unit that State leaves out where the texts carry it.
func (d State) unit() string {
	if d.Unit == "" && strings.HasSuffix(d.Min, "%") && strings.HasSuffix(d.Max, "%") {
		return "percent"
	}
	return d.Unit
}
