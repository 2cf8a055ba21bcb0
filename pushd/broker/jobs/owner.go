package jobs

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// Owner is the token that starts a job. The zero value stands for a caller without a token.
type Owner struct {
	Name    string    `json:"-"`                // stored as the job's By
	Token   string    `json:"token,omitempty"`  // distinguishes tokens that have had the same name
	Expires time.Time `json:"expires,omitzero"` // of the token
	Origin  string    `json:"origin,omitempty"` // the node that accepted the token
	Share   string    `json:"share,omitempty"`  // jobs with the same value share slots; "" is not limited
}

// fair refuses a job whose owner already holds as many slots as are still free. An application
// thus gets at most half of the slots that the others leave.
func (b *book) fair(j *job, free int) error {
	held := 0
	for i := range b.Jobs {
		if b.Jobs[i].Share == j.Share && !b.Jobs[i].Over() {
			held++
		}
	}
	if j.Share == "" || held < free {
		return nil
	}
	return refuse(http.StatusTooManyRequests, "busy", "%s has %d unfinished jobs, which is its share of jobs.max: wait, cancel a job, or raise the knob", j.Share, held)
}

// revoked reports whether the token of a job has expired or was removed. A token that this node
// does not know counts as removed only if the node has known it: nodes can have different lists,
// and a new token does not reach all of them at once.
func (r *runner) revoked(j *job) bool {
	switch {
	case j.Over() || j.By == "":
		return false
	case !j.Expires.IsZero() && !time.Now().Before(j.Expires):
		return true
	case r.TokenValid == nil:
		return false
	case r.TokenValid(j.By, j.Token):
		r.known[j.Key] = true
		return false
	}
	return r.known[j.Key] || j.Origin == r.Node
}

// failRevoked ends the jobs of revoked tokens, in the store and in b.
func (r *runner) failRevoked(ctx context.Context, b *book) {
	for key := range r.known {
		if !slices.ContainsFunc(b.Jobs, func(j job) bool { return j.Key == key }) {
			delete(r.known, key)
		}
	}
	for i := range b.Jobs {
		was := &b.Jobs[i]
		if !r.revoked(was) {
			continue
		}
		was.State = pushdapi.JobFailed // not sent in this turn, even if the store refuses the change
		err := r.update(ctx, func(b *book) error {
			j := b.find(was.ID)
			if j == nil || j.Key != was.Key || j.Over() {
				return ErrNone
			}
			j.State, j.Node = pushdapi.JobFailed, cmp.Or(j.Node, r.Node)
			j.Error = "token " + j.By + " was removed or has expired: start another job with a valid token"
			return nil
		})
		if err == nil {
			r.Store.Drop(ctx, was.Key)
		}
	}
}
