package knob

import (
	"fmt"
	"strings"
)

// NoDocument is the value of a Document that refers to nothing.
const NoDocument = listNone

// documentForm is what the declaration of a Document allows besides NoDocument. Keepers take it for a list.
const documentForm = "DOCUMENT" + listMore

// Document is the handle of a knob whose value is the ID of content that is too large or too secret to be a value.
type Document[T any] struct {
	cell
	// Load is the function of that name that NewDocument was given.
	Load func(id string) (T, error)
}

// Get returns the content in force, or the zero value for NoDocument.
func (h *Document[T]) Get() T {
	content, _ := h.list.Load().items.(T)
	return content
}

// NewDocument declares a Document. load reads and checks the content of an ID, before each change and
// in each dry run. It must not call the registry.
func NewDocument[T any](r *Registry, s Spec, load func(id string) (T, error)) *Document[T] {
	h := &Document[T]{Load: load}
	h.list.Store(&list{text: NoDocument})
	r.declare(&h.cell, &declared{spec: s, kind: kindEnum, values: []string{NoDocument, documentForm}, read: func(words []string) (any, error) {
		content, err := load(strings.Join(words, ","))
		if err != nil {
			return nil, &Error{CodeSyntax, s.Name, fmt.Sprintf("%s: %s", s.Name, err)}
		}
		return content, nil
	}})
	return h
}

// Len returns the number of declared knobs.
func (r *Registry) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.knobs)
}
