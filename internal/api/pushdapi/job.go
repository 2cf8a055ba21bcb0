package pushdapi

import (
	"context"
	"net/http"
	"net/url"
	"time"
)

// JobOrder is the body of POST /v1/jobs: a message for its Users, or for who is there now of its
// Group, of an application, or at all.
type JobOrder struct {
	Send
	App  string  `json:"app,omitempty"`
	Rate float64 `json:"rate"` // users a second
}

// JobChange is the body of PATCH /v1/jobs/ID; what is empty stays.
type JobChange struct {
	State string  `json:"state,omitempty"` // JobRunning, JobPaused or JobCancelled
	Rate  float64 `json:"rate,omitempty"`
}

// Job is a message that goes to many users at a pace.
type Job struct {
	ID      string    `json:"id"` // that of the message, too
	State   string    `json:"state"`
	Rate    float64   `json:"rate"`
	Users   int       `json:"users"`
	Skipped int       `json:"skipped,omitempty"` // members of the group that the token does not cover
	Sent    int       `json:"sent"`              // to so many of them
	Result  Result    `json:"result"`
	Created time.Time `json:"created"`
	By      string    `json:"by,omitempty"`    // name of the token
	Node    string    `json:"node,omitempty"`  // that ran it last
	Error   string    `json:"error,omitempty"` // why it does not get on, or has failed
}

// JobLifetime is how long the store keeps the records of a job, and all other records of their stream.
const JobLifetime = 7 * 24 * time.Hour

// The states of a job.
const (
	JobRunning   = "running"
	JobPaused    = "paused"
	JobDone      = "done"
	JobCancelled = "cancelled"
	JobFailed    = "failed"
)

// Over tells that nothing more will be sent.
func (j *Job) Over() bool { return j.State != JobRunning && j.State != JobPaused }

// Jobs is the answer of GET /v1/jobs, the oldest first.
type Jobs struct {
	Jobs []Job `json:"jobs"`
}

// StartJob begins one; with the id of one that there is, it returns that.
func (c *Client) StartJob(ctx context.Context, o JobOrder) (j Job, err error) {
	return j, c.do(ctx, http.MethodPost, "/v1/jobs", nil, o, &j)
}

// Jobs lists those under way, and the last that are over.
func (c *Client) Jobs(ctx context.Context) (all Jobs, err error) {
	return all, c.do(ctx, http.MethodGet, "/v1/jobs", nil, nil, &all)
}

// Job asks how far one is.
func (c *Client) Job(ctx context.Context, id string) (j Job, err error) {
	return j, c.do(ctx, http.MethodGet, "/v1/jobs/"+url.PathEscape(id), nil, nil, &j)
}

// ChangeJob pauses, resumes, cancels or paces one.
func (c *Client) ChangeJob(ctx context.Context, id string, change JobChange) (j Job, err error) {
	return j, c.do(ctx, http.MethodPatch, "/v1/jobs/"+url.PathEscape(id), nil, change, &j)
}
