package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// resolve gives handover.Conn the numbered fields of all parts, and checks what no single field shows.
func resolve(packages []*pkg) error {
	var all []*structType
	for _, p := range packages {
		all = append(all, p.structs...)
	}
	i := slices.IndexFunc(all, (*structType).isConn)
	if i < 0 {
		return errors.New("the record handover.Conn was not found")
	}
	conn := all[i]
	var errs []error
	for _, s := range all {
		if s.kind == kindState || s.kind == kindChecked {
			errs = append(errs, s.addTo(conn))
		}
	}
	for _, s := range all {
		if s.kind == kindRecord {
			errs = append(errs, s.checkNumbers(), s.sortFields())
		}
	}
	for _, p := range packages {
		for _, column := range p.columns {
			s := p.find(column)
			if s == nil || s.kind != kindState && s.kind != kindChecked {
				errs = append(errs, fmt.Errorf("%s: an upgrade would lose the column of %s; use a struct with %s%s", p.dir, column, directive, kindState))
			}
		}
	}
	return errors.Join(errs...)
}

func (s *structType) isConn() bool { return s.pkg.name == "handover" && s.name == "Conn" }

// inConn returns the field of handover.Conn that carries a numbered field of a part's state.
func (s *structType) inConn(f field) field {
	f.name = capitalize(s.pkg.name) + capitalize(f.name)
	f.mode = "part"
	if !slices.Contains([]string{"bool", "string", "int64"}, f.typ) {
		f.typ = "uint64"
	}
	return f
}

func capitalize(name string) string { return strings.ToUpper(name[:1]) + name[1:] }

func (s *structType) addTo(conn *structType) error {
	for _, f := range s.fields {
		if f.numbers != nil {
			conn.fields = append(conn.fields, s.inConn(f))
		}
		via, converted := strings.CutPrefix(f.mode, "via ")
		if converted && !slices.ContainsFunc(conn.fields, func(other field) bool { return other.name == via }) {
			return s.errorf(f, "handover.Conn has no field %s", via)
		}
	}
	return nil
}

// inlined returns the record whose fields an inline field writes, or nil if the field has another type.
func (s *structType) inlined(f field) *structType {
	element := s.pkg.find(strings.TrimPrefix(f.typ, "[]"))
	if element == nil || element.kind != kindRecord || element.fields[0].typ != "string" || len(element.fields[0].options) > 0 {
		return nil
	}
	return element
}

func (s *structType) checkNumbers() error {
	fields := slices.Clone(s.fields)
	for _, f := range s.fields {
		if f.mode != "inline" {
			continue
		}
		element := s.inlined(f)
		if element == nil {
			return s.errorf(f, "an inline field must be a slice of records that begin with a string")
		}
		fields = append(fields, element.fields...)
	}
	used := map[int]string{}
	for _, f := range fields {
		for _, number := range f.numbers {
			if other, taken := used[number]; taken {
				return s.errorf(f, "%s has the number %d too", other, number)
			}
			used[number] = f.name
		}
	}
	return nil
}

// sortFields applies the order of the directive. The fields that it does not list come last.
func (s *structType) sortFields() error {
	if s.order == "" {
		return nil
	}
	var order []int
	for span := range strings.SplitSeq(s.order, ",") {
		from, to, _ := strings.Cut(span, "-")
		first, firstErr := strconv.Atoi(from)
		last, lastErr := strconv.Atoi(cmp.Or(to, from))
		if firstErr != nil || lastErr != nil {
			return fmt.Errorf("%s: %s: %q is not a number or a range of numbers", s.pkg.dir, s.name, span)
		}
		for number := first; number <= last; number++ {
			order = append(order, number)
		}
	}
	rank := func(f field) int {
		if f.numbers == nil || !slices.Contains(order, f.numbers[0]) {
			return len(order)
		}
		return slices.Index(order, f.numbers[0])
	}
	slices.SortStableFunc(s.fields, func(a, b field) int { return rank(a) - rank(b) })
	return nil
}
