package guard

import (
	"strings"

	"github.com/pushfleet/pushfleet/internal/text/quantity"
)

// Upgrade returns a stored guard in a spelling that Parse accepts, with the meaning that earlier releases gave it.
//
// The result is for reading only. The keepers compare guards by their text in a rollback and a restore, so a keeper
// that stored the result would compute another state than the others.
func Upgrade(text string) string {
	var b strings.Builder
	s, done := scanner{text: text}, 0
	for s.next(); s.tok.kind != tokEnd; s.next() {
		if s.tok.kind == tokQuantity {
			b.WriteString(text[done:s.tok.column-1] + quantity.Upgrade(s.tok.text))
			done = s.at
		}
	}
	return b.String() + text[done:]
}
