package revocation

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"
)

// ErrBadExport refuses an import.
var ErrBadExport = errors.New("the text is not an export of revocations")

// Len returns the number of entries.
func (r *Record) Len() int64 { return r.count.Load() }

// Export writes all entries, one line each.
func (r *Record) Export(w io.Writer) error {
	const pieceBytes = 256 << 10
	var piece []byte
	for i := range r.parts {
		for next := packed(""); ; {
			piece, next = r.parts[i].appendLines(piece, next, pieceBytes)
			if next == "" {
				break
			}
			if _, err := w.Write(piece); err != nil {
				return err
			}
			piece = piece[:0]
		}
	}
	_, err := w.Write(piece)
	return err
}

// Import adopts the entries of an export, and returns when they are on disk. A later entry about the same subject
// stays in force. If a line is damaged, nothing changes.
func (r *Record) Import(export []byte) error {
	number := 0
	for line := range bytes.Lines(export) {
		number++
		if _, ok := ParseLine(line); !ok {
			return fmt.Errorf("%w: line %d is damaged", ErrBadExport, number)
		}
	}
	for line := range bytes.Lines(export) {
		e, _ := ParseLine(line)
		r.Adopt(e)
	}
	return r.Sync()
}

// ErasedSince reports whether a user was erased at or after a time.
func (r *Record) ErasedSince(user string, t time.Time) bool {
	e, ok := r.erasureOf(user)
	return ok && e.Stamp >= t.UnixMicro()
}

// RemovedSince reports whether a user was removed from a group at or after a time. A removal that has been lifted
// counts too, because the user was not a member in between.
func (r *Record) RemovedSince(user, group string, t time.Time) bool {
	e := r.Known(Removal(user, group))
	return e.Effect != Added && e.Stamp >= t.UnixMicro()
}

// UnfollowedSince reports whether a user's follow of a group has ended at or after a time.
func (r *Record) UnfollowedSince(user, group string, t time.Time) bool {
	return r.Known(Unfollow(user, group)).Stamp >= t.UnixMicro()
}
