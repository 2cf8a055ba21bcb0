package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// Records of jobs are values by key in a stream that the first of them makes.
const (
	streamJobs = "PUSH_JOBS"
	subjectJob = "push.j."
	recordsAge = 7 * 24 * time.Hour
)

// Get returns a record as the leader has it; revision 0 if there is none.
func (b *Inbox) Get(ctx context.Context, key string) (value []byte, revision uint64, err error) {
	return b.fromLeader(ctx, streamJobs, newestOf(subjectJob+key))
}

func newestOf(subject string) []byte { return fmt.Appendf(nil, `{"last_by_subj":%q}`, subject) }

// fromLeader asks for one message, and its position; 0 if there is none, or no such stream.
func (b *Inbox) fromLeader(ctx context.Context, stream string, ask []byte) ([]byte, uint64, error) {
	data, seq, err := b.fromStream(ctx, stream, ask)
	if bad, ok := errors.AsType[*jetstream.APIError](err); ok && bad.ErrorCode == jetstream.JSErrCodeStreamNotFound {
		err = nil
	}
	return data, seq, err
}

// fromStream is fromLeader for a stream that must exist.
func (b *Inbox) fromStream(ctx context.Context, stream string, ask []byte) ([]byte, uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Knobs.Timeout.Get())
	defer cancel()
	m, err := b.Conn.RequestWithContext(ctx, "$JS.API.STREAM.MSG.GET."+stream, ask)
	if err != nil {
		return nil, 0, err
	}
	var a struct {
		Error   *jetstream.APIError
		Message struct {
			Seq  uint64
			Data []byte
		}
	}
	if err = json.Unmarshal(m.Data, &a); a.Error != nil && a.Error.ErrorCode != jetstream.JSErrCodeMessageNotFound {
		err = a.Error
	}
	return a.Message.Data, a.Message.Seq, err
}

// Put writes a record if it is still at a revision, and tells whether it was.
func (b *Inbox) Put(ctx context.Context, key string, value []byte, revision uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, b.Knobs.Timeout.Get())
	defer cancel()
	if revision == 0 {
		if err := b.openJobs(ctx); err != nil {
			return false, err
		}
	}
	_, err := b.js.Publish(ctx, subjectJob+key, value, jetstream.WithExpectLastSequencePerSubject(revision))
	if overtaken(err) {
		return false, nil
	}
	return err == nil, err
}

// overtaken tells that somebody else has written a record first.
func overtaken(err error) bool {
	bad, ok := errors.AsType[*jetstream.APIError](err)
	return ok && (bad.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequence || bad.ErrorCode == jetstream.JSErrCodeStreamWrongLastSequenceConstant)
}

// openJobs reserves no disk: knobs bound how many jobs there are, and their users.
func (b *Inbox) openJobs(ctx context.Context) error {
	_, err := b.js.Stream(ctx, streamJobs)
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		_, err = b.js.CreateStream(ctx, jetstream.StreamConfig{Name: streamJobs, Subjects: []string{subjectJob + ">"}, Storage: jetstream.FileStorage,
			Replicas: b.Replicas, MaxMsgsPerSubject: 1, MaxAge: recordsAge, Duplicates: time.Second})
	}
	return err
}

// Drop deletes the records whose keys begin with a word and a dot. What it fails at goes with
// its age.
func (b *Inbox) Drop(ctx context.Context, word string) {
	ctx, cancel := context.WithTimeout(ctx, b.Knobs.Timeout.Get())
	defer cancel()
	if s, err := b.js.Stream(ctx, streamJobs); err == nil {
		_ = s.Purge(ctx, jetstream.WithPurgeSubject(subjectJob+word+".>"))
	}
}
