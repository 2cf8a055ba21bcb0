// Package jobs sends a message to very many users at a pace. Who they are is written down
// when a job begins, and how far it is after each slice of them, in the store that all nodes
// share: so any node can go on with it, and each user is counted once.
package jobs

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/internal/config/knob"
	"github.com/pushfleet/pushfleet/pushd/store/deletion"
)

// Store holds records; see streams.Client.
type Store interface {
	Get(ctx context.Context, key string) (value []byte, revision uint64, err error)
	Put(ctx context.Context, key string, value []byte, revision uint64) (bool, error)
	Drop(ctx context.Context, word string)
}

// Knobs bound jobs.
type Knobs struct{ Max, UsersMax, BodyBytes *knob.Int }

// NewKnobs declares them.
func NewKnobs(r *knob.Registry) Knobs {
	return Knobs{
		Max: r.Int(knob.Spec{Name: "jobs.max", Unit: "jobs", Risk: knob.Low,
			Help: "Maximum number of running or paused jobs in the fleet. A job is a rate-limited broadcast. The fleet also remembers up to this number of finished jobs."}, 16, 1, 256),
		UsersMax: r.Int(knob.Spec{Name: "jobs.users_max", Unit: "users", Risk: knob.Medium,
			Help: "Maximum number of users that one rate-limited broadcast (job) can address. Their names are written to disk. The node that starts the job temporarily needs about 40 bytes of memory per user."}, 10_000_000, 1, 1_000_000_000),
		BodyBytes: r.Bytes(knob.Spec{Name: "jobs.body_bytes_max", Risk: knob.Medium,
			Help: "Maximum body size of POST /v1/jobs, including the list of users. A million UUIDs take 39 MB. A node reads one large job at a time, and needs about five times its size in memory."}, 64<<20, 4<<10, 1<<30),
	}
}

// Config is what New needs.
type Config struct {
	Node     string
	Store    Store
	Knobs    Knobs
	SliceMax func() int64 // users of one Send
	// TokenValid reports whether this node accepts the token with a name and an Owner.Token, where ""
	// matches any. It is nil on a node that knows no tokens.
	TokenValid func(name, token string) bool
	// Hides reports whether a back end has deleted a message to a user from a time, in ms since 1970. It may be nil.
	Hides func(user string, f deletion.Fields, at int64) bool
	Send  func(context.Context, *pushdapi.Send) (pushdapi.Result, error)
}

// Jobs is one node's part. Its methods may be called from any goroutine; errors other than
// *pushdapi.Error are the store's.
type Jobs struct {
	Config
	wake chan struct{}
}

// New returns it; without Run other nodes do the sending.
func New(c Config) *Jobs { return &Jobs{c, make(chan struct{}, 1)} }

// book is the record of all jobs.
type book struct {
	Runner string `json:"runner"` // the node that sends
	Beat   uint64 `json:"beat"`   // grows while it does
	Jobs   []job  `json:"jobs"`
}

type job struct {
	pushdapi.Job
	Owner
	Key string `json:"key"` // of its records: KEY.message, and KEY.N with pageSize users each
}

const (
	keyBook       = "book"
	messageSuffix = ".message"
	pageSize      = 1000
	rateMax       = 1e6
)

var idForm = regexp.MustCompile(`^\w[\w.:-]{0,63}$`)

func refuse(status int, code, format string, args ...any) error {
	return &pushdapi.Error{Status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

// ErrNone is the answer for an id that names no job.
var ErrNone = refuse(http.StatusNotFound, "not_found", "there is no such job: list jobs with GET /v1/jobs or pushctl job")

var errRate = refuse(http.StatusBadRequest, "bad_field", "rate must be 1 to %.0f users per second", rateMax)

func (b *book) find(id string) *job {
	if i := slices.IndexFunc(b.Jobs, func(j job) bool { return j.ID == id }); i >= 0 {
		return &b.Jobs[i]
	}
	return nil
}

func (b *book) running() bool {
	return slices.ContainsFunc(b.Jobs, func(j job) bool { return j.State == pushdapi.JobRunning })
}

func (s *Jobs) get(ctx context.Context, key string, into any) (revision uint64, err error) {
	text, revision, err := s.Store.Get(ctx, key)
	if revision != 0 {
		err = json.Unmarshal(text, into)
	}
	return revision, err
}

func (s *Jobs) put(ctx context.Context, key string, v any, revision uint64) (bool, error) {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false) // data stays as it was published
	if err := e.Encode(v); err != nil {
		return false, err
	}
	return s.Store.Put(ctx, key, text.Bytes(), revision)
}

// update changes the book, again if somebody else was faster. Who makes the first job run is
// the runner.
func (s *Jobs) update(ctx context.Context, change func(*book) error) error {
	for ctx.Err() == nil {
		var b book
		revision, err := s.get(ctx, keyBook, &b)
		if err != nil {
			return err
		}
		if !b.running() {
			b.Runner = s.Node
		}
		if err := change(&b); err != nil {
			return err
		}
		if done, err := s.put(ctx, keyBook, &b, revision); done || err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (s *Jobs) rouse() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// List returns all jobs, the oldest first.
func (s *Jobs) List(ctx context.Context) ([]pushdapi.Job, error) {
	var b book
	_, err := s.get(ctx, keyBook, &b)
	all := []pushdapi.Job{}
	for _, j := range b.Jobs {
		all = append(all, j.Job)
	}
	return all, err
}

// Roll calls add with the users of a job, and skip for each user that is left out.
type Roll func(add func(user string) error, skip func()) error

// Start begins a job for the users that roll names, each once. If the same bearer has one with
// the message's id, that is returned.
func (s *Jobs) Start(ctx context.Context, m pushdapi.Send, rate float64, by Owner, roll Roll) (pushdapi.Job, error) {
	j := job{Owner: by, Key: strings.ToLower(rand.Text()[:10])}
	m.ID, m.User, m.Users, m.Group = cmp.Or(m.ID, j.Key), "", nil, ""
	j.Job = pushdapi.Job{ID: m.ID, State: pushdapi.JobRunning, Rate: rate, Created: time.Now().UTC(), By: by.Name}
	j.Origin = s.Node
	switch {
	case rate < 1 || rate > rateMax:
		return j.Job, errRate
	case !idForm.MatchString(m.ID):
		return j.Job, refuse(http.StatusBadRequest, "bad_field", "invalid job ID: use up to 64 characters (letters, digits, underscores, dots, colons or hyphens), starting with a letter, digit or underscore")
	}
	var listed job
	defer func() {
		if listed.Key != j.Key {
			s.Store.Drop(context.WithoutCancel(ctx), j.Key)
		}
	}()
	if err := s.write(ctx, &j, &m, roll); err != nil {
		return j.Job, err
	}
	if err := j.checkRate(); err != nil {
		return j.Job, err
	}
	defer s.rouse()
	err := s.update(ctx, func(b *book) (err error) {
		listed, err = b.add(j, int(s.Knobs.Max.Get()))
		return err
	})
	return listed.Job, err
}

// checkRate refuses a rate at which the job would not finish before its list of users expires.
func (j *job) checkRate() error {
	users, left := float64(j.Users-j.Sent), time.Until(j.Created.Add(pushdapi.JobLifetime)).Seconds()
	switch {
	case users <= j.Rate*left:
		return nil
	case users > rateMax*left:
		return refuse(http.StatusConflict, "job", "the job's list of users expires a week after its start: cancel the job, and start a new one")
	}
	return refuse(http.StatusBadRequest, "bad_field", "the job would not finish before its list of users expires, a week after its start: give a rate of at least %.0f", math.Ceil(users/left))
}

func (b *book) add(j job, most int) (job, error) {
	over := func(j job) bool { return j.Over() }
	open := len(slices.DeleteFunc(slices.Clone(b.Jobs), over))
	switch same := b.find(j.ID); {
	case same != nil && same.By == j.By:
		return *same, nil
	case same != nil:
		return job{}, refuse(http.StatusConflict, "job", "job %s belongs to another publisher: choose another id", j.ID)
	case open >= most:
		return job{}, refuse(http.StatusTooManyRequests, "busy", "the limit of %d unfinished jobs is reached: wait, cancel a job, or raise the knob jobs.max", open)
	}
	if err := b.fair(&j, most-open); err != nil {
		return job{}, err
	}
	for len(b.Jobs)-open > most {
		i := slices.IndexFunc(b.Jobs, over)
		b.Jobs = slices.Delete(b.Jobs, i, i+1)
	}
	b.Jobs = append(b.Jobs, j)
	return j, nil
}

func (j *job) page(user int) string { return j.Key + "." + strconv.Itoa(user/pageSize) }
func (j *job) message() string      { return j.Key + messageSuffix }

// write stores the message and the users of a job, and counts them.
func (s *Jobs) write(ctx context.Context, j *job, m *pushdapi.Send, roll Roll) error {
	if _, err := s.put(ctx, j.message(), m, 0); err != nil {
		return err
	}
	seen, seed, page := map[uint64]struct{}{}, maphash.MakeSeed(), []string{}
	flush := func() error {
		_, err := s.put(ctx, j.page(j.Users), page, 0)
		j.Users, page = len(seen), page[:0]
		return err
	}
	err := roll(func(user string) error {
		if seen[maphash.String(seed, user)] = struct{}{}; len(seen) > j.Users+len(page) {
			page = append(page, user)
		}
		if most := s.Knobs.UsersMax.Get(); int64(len(seen)) > most {
			return refuse(http.StatusRequestEntityTooLarge, "oversize", "the job has more than %d users: raise the knob jobs.users_max", most)
		}
		if len(page) < pageSize {
			return nil
		}
		return flush()
	}, func() { j.Skipped++ })
	if err != nil {
		return err
	}
	return flush()
}

// Change pauses, resumes, cancels or paces a job. A slice that is on its way is still counted.
func (s *Jobs) Change(ctx context.Context, id string, c pushdapi.JobChange) (pushdapi.Job, error) {
	var now job
	switch {
	case c.Rate != 0 && (c.Rate < 1 || c.Rate > rateMax):
		return now.Job, errRate
	case !slices.Contains([]string{"", pushdapi.JobRunning, pushdapi.JobPaused, pushdapi.JobCancelled}, c.State):
		return now.Job, refuse(http.StatusBadRequest, "bad_field", "state must be running, paused or cancelled")
	}
	defer s.rouse()
	err := s.update(ctx, func(b *book) error {
		j := b.find(id)
		switch {
		case j == nil:
			return ErrNone
		case j.Over() && j.State != c.State:
			return refuse(http.StatusConflict, "job", "job %s is %s and can no longer be changed: start a new job", id, j.State)
		}
		j.State, j.Rate = cmp.Or(c.State, j.State), cmp.Or(c.Rate, j.Rate)
		if !j.Over() && (c.Rate != 0 || c.State == pushdapi.JobRunning) {
			if err := j.checkRate(); err != nil {
				return err
			}
		}
		now = *j
		return nil
	})
	if err == nil && now.Over() {
		s.Store.Drop(ctx, now.Key)
	}
	return now.Job, err
}
