package jobs

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

const (
	sliceEvery = 100 * time.Millisecond
	lookEvery  = 2 * time.Second  // of a node that does not send
	silenceMax = 10 * time.Second // of the runner, until another node goes on; well within dedup.window
)

// runner is what Run remembers. Two nodes may both think that they are the runner: that costs
// pace only, since all slices have the job's id, and each is counted by who tells of it first.
type runner struct {
	*Jobs
	beat  uint64
	heard time.Time            // when that was new
	known map[string]bool      // by job: this node has seen its token valid
	paid  map[string]time.Time // by job: up to when its users have been sent to
}

// Run sends when it is this node's turn, until ctx ends.
func (s *Jobs) Run(ctx context.Context) {
	r := runner{Jobs: s, heard: time.Now(), known: map[string]bool{}}
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-s.wake:
		case <-time.After(r.turn(ctx)):
		}
	}
}

// turn sends a slice of each job, and returns the time until the next one.
func (r *runner) turn(ctx context.Context) time.Duration {
	var b book
	paid := r.paid
	r.paid = map[string]time.Time{}
	if _, err := r.get(ctx, keyBook, &b); err != nil {
		return lookEvery
	}
	r.failRevoked(ctx, &b)
	if b.Beat != r.beat || !b.running() {
		r.beat, r.heard = b.Beat, time.Now()
	}
	switch {
	case !b.running() || b.Runner != r.Node && time.Since(r.heard) < silenceMax:
		return lookEvery
	case b.Runner != r.Node:
		_ = r.update(ctx, func(b *book) error { // the next turn shows who has won
			if b.Beat == r.beat {
				b.Runner, b.Beat = r.Node, b.Beat+1
			}
			return nil
		})
		return sliceEvery
	}
	pause := sliceEvery
	for _, j := range b.Jobs {
		if j.State != pushdapi.JobRunning {
			continue
		}
		now := time.Now()
		owed := min(now.Sub(cmp.Or(paid[j.Key], now)), time.Second) // no more is made up for
		due, sent := int(owed.Seconds()*j.Rate), 0
		if due > 0 {
			sent = r.slice(ctx, &j, due)
		}
		r.paid[j.Key] = now.Add(time.Duration(float64(sent)/j.Rate*1e9) - owed)
		if sent > 0 && sent < due {
			pause = 0
		}
	}
	return pause
}

// slice sends to some of the next users, writes that down, and returns to how many.
func (r *runner) slice(ctx context.Context, was *job, due int) int {
	n, result, failed := r.send(ctx, was, min(due, int(r.SliceMax())))
	over := false
	err := r.update(ctx, func(b *book) error {
		j := b.find(was.ID)
		if j == nil || j.Key != was.Key || j.Sent != was.Sent || j.Over() && failed != nil {
			return ErrNone
		}
		b.Beat++
		j.Node = r.Node
		j.count(n, &result, failed)
		over = j.Over()
		return nil
	})
	if err == nil && over {
		r.Store.Drop(ctx, was.Key)
	}
	return n
}

func (j *job) count(n int, r *pushdapi.Result, failed error) {
	if failed != nil {
		j.Error = failed.Error()
		if e, ok := errors.AsType[*pushdapi.Error](failed); ok && e.Status < http.StatusTooManyRequests {
			j.State = pushdapi.JobFailed
		}
		return
	}
	j.Result.Add(r)
	if j.Sent, j.Error = j.Sent+n, ""; j.Sent == j.Users && !j.Over() {
		j.State = pushdapi.JobDone
	}
}

func (r *runner) send(ctx context.Context, j *job, n int) (_ int, result pushdapi.Result, err error) {
	if j.Users == 0 {
		return 0, result, nil
	}
	var m pushdapi.Send
	if _, err = r.get(ctx, j.message(), &m); err == nil {
		_, err = r.get(ctx, j.page(j.Sent), &m.Users)
	}
	from := j.Sent % pageSize
	switch {
	case err != nil:
		return 0, result, err
	case m.ID == "" || len(m.Users) <= from:
		return 0, result, refuse(http.StatusGone, "job", "the job's list of users expired after a week: start a new job")
	}
	n = min(n, len(m.Users)-from)
	if m.Users = slices.DeleteFunc(m.Users[from:from+n], r.withoutMessage(j, &m)); len(m.Users) == 0 {
		return n, result, nil
	}
	if result, err = r.Send(ctx, &m); err != nil {
		return 0, result, err
	}
	if m.Class == push.ClassStored.String() {
		if result.Stored+result.Dropped[push.DropDuplicate.String()] < uint64(len(m.Users)) {
			return 0, result, errors.New("the store did not accept all messages of a batch; the batch will be retried")
		}
		result = pushdapi.Result{Stored: uint64(len(m.Users))}
	}
	return n, result, nil
}
