package backlog

import (
	"context"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/provision"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// The log keeps messages for the highest age of any group, so a reader applies the age of each user and group itself.

// cutoffOf is provision.CountLimit.Cutoff for a user or group.
func (r *Reader) cutoffOf(group bool, name []byte) int64 {
	if r.log.Info().Config.Metadata[streams.MetaGroups] == "" {
		return 0
	}
	return provision.CountLimitOf(r.log.Info()).Cutoff(streams.MessageSubject(group, name), r.now())
}

// skipExpired reads a part again after the messages that were stored up to cutoff, in ms since 1970.
func (r *Reader) skipExpired(ctx context.Context, q *request, p *part, cutoff int64) error {
	for cutoff > 0 && len(p.messages) > 0 && p.messages[0].Time <= cutoff {
		for i := 0; i < len(p.messages) && p.messages[i].Time <= cutoff; i++ {
			p.since = p.messages[i].Seq
			q.got.Missed = q.got.Missed || q.got.From > 0 && !r.config.Deletions.Hides(&p.messages[i])
		}
		if err := r.reread(ctx, p, p.since); err != nil {
			return err
		}
	}
	return nil
}

// LastDisplaced returns the position of a subject's newest message that is beyond its limit on the count or the age, or 0.
func (r *Reader) LastDisplaced(ctx context.Context, subject string) (uint64, error) {
	return r.lastDisplaced(ctx, subject, 0)
}

// lastDisplaced counts all messages up to the position confirmed.
func (r *Reader) lastDisplaced(ctx context.Context, subject string, confirmed uint64) (uint64, error) {
	last, err := r.lastBeyondCount(ctx, subject, confirmed)
	cutoff := provision.CountLimitOf(r.log.Info()).Cutoff(subject, r.now())
	if err != nil || cutoff == 0 {
		return last, err
	}
	age := r.now().UnixMilli() - cutoff
	err = r.list(ctx, subject, last, nil, func(m *store.Message) {
		if deleted := r.config.Deletions.DeletedAt(m); m.Time <= cutoff && (deleted == 0 || deleted > m.Time+age) {
			last = m.Seq
		}
	})
	return last, err
}
