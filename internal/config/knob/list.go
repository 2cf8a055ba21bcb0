package knob

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/textlist"
)

// List is the handle of several items, written as package textlist reads them, or as none.
type List[T any] struct{ cell }

// Get returns the items in force, which nobody may change.
func (h *List[T]) Get() []T {
	items, _ := h.list.Load().items.([]T)
	return items
}

// list is the value of a List. Its bits are a hash of the text.
type list struct {
	text  string
	items any
}

// A list is declared as a choice between listNone and its form, which ends with listMore:
// so keepers that know no lists take the declaration, and refuse values.
const (
	listNone     = "none"
	listMore     = ",…"
	listBytesMax = 1024 // what keepers hold of any value
)

// NewList declares a list that is empty at first. item is what help calls one, such as
// NETWORK; the error of read follows the item in a sentence.
func NewList[T any](r *Registry, s Spec, item string, read func(string) (T, error)) *List[T] {
	return newList(r, s, item, read, slices.Clone)
}

func newList[T any](r *Registry, s Spec, item string, read func(string) (T, error), split func(entries []string) []string) *List[T] {
	h := &List[T]{}
	h.list.Store(&list{text: listNone})
	r.declare(&h.cell, &declared{spec: s, kind: kindEnum, values: []string{listNone, item + listMore}, read: func(entries []string) (any, error) {
		words := split(entries)
		if len(words) == 0 {
			return nil, errors.New("is empty")
		}
		items := make([]T, len(words))
		for i, w := range words {
			var err error
			if items[i], err = read(w); err != nil {
				return nil, fmt.Errorf("has %q, which %w", w, err)
			}
		}
		return items, nil
	}})
	return h
}

// NewWordList is NewList for items that never contain a comma or a blank, such as networks. An entry of an array may
// therefore hold several items.
func NewWordList[T any](r *Registry, s Spec, item string, read func(string) (T, error)) *List[T] {
	return newList(r, s, item, read, textlist.Words)
}

func (k *declared) isList() bool {
	return len(k.values) == 2 && strings.HasSuffix(k.values[1], listMore)
}

// parseList checks the items only if the knob has a function that reads them, which keepers lack.
func (k *declared) parseList(text string) (edit, error) {
	words := textlist.Split(text)
	_, isArray := textlist.Array(text)
	l := &list{text: textlist.Join(words)}
	var err error
	switch {
	case strings.EqualFold(l.text, listNone), isArray && len(words) == 0:
		return edit{k: k, list: &list{text: listNone}}, nil
	case len(words) == 0:
		err = errors.New("is empty")
	case len(l.text) > listBytesMax:
		text, err = words[0]+listMore, fmt.Errorf("has more than %d bytes", listBytesMax)
	case k.read != nil:
		l.items, err = k.read(words)
	}
	if whole, ok := err.(*Error); ok { // of a Document
		return edit{}, whole
	}
	if err != nil {
		return edit{}, k.refuse(CodeSyntax, text, err.Error())
	}
	sum := sha256.Sum256([]byte(l.text))
	return edit{k, int64(binary.LittleEndian.Uint64(sum[:])), l}, nil
}
