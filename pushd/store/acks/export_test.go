//go:build integration

package acks

import (
	"context"
	"sync/atomic"
)

func (t *Table) RaiseWith(ctx context.Context, user string, wanted func(string) (Cursor, bool)) error {
	return t.raise(ctx, []string{user}, wanted)
}

func (t *Table) Stored(ctx context.Context, user string) (Cursor, error) {
	records, err := t.fromLeader(ctx, []string{user})
	return records[user].Cursor, err
}

func (t *Table) Failures() *atomic.Int64 { return &t.failures }
func (t *Table) FailWaiters()            { t.failWaiters(0) }
func (t *Table) Dirty() int              { return len(t.due(true)) }

const FailuresMax = failuresMax

var ErrWritesFail = errWritesFail
