package backlog

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// limitedPart is a part that the client may read only from a start on.
type limitedPart struct {
	*part
	request  *request
	group    string
	owed     store.Owed
	followed bool
}

// startAtAdmissions moves the start of each such part to the earliest of its own start, a follow and an admission. It asks
// the store only about the parts that may have a message before their own start.
func (r *Reader) startAtAdmissions(ctx context.Context, requests []*request) error {
	var parts []limitedPart
	for _, q := range requests {
		parts = q.appendLimited(parts)
	}
	for _, p := range parts {
		var err error
		if p.since, err = r.translateStart(ctx, p, p.since); err != nil {
			return err
		}
	}
	isFree := func(p limitedPart) bool { return p.since <= p.at }
	parts = slices.DeleteFunc(parts, isFree)
	if err := r.applyFollows(ctx, parts); err != nil {
		return err
	}
	parts = slices.DeleteFunc(parts, isFree)
	if len(parts) == 0 {
		return nil
	}
	records, err := r.config.Admissions.Load(ctx, usersOf(parts, func(q *request) []string { return q.Users }))
	for _, p := range parts {
		if err == nil {
			err = r.applyAdmissions(ctx, p, records)
		}
	}
	return err
}

func usersOf(parts []limitedPart, which func(*request) []string) (users []string) {
	for _, p := range parts {
		users = append(users, which(p.request)...)
	}
	slices.Sort(users)
	return slices.Compact(users)
}

func (r *Reader) applyFollows(ctx context.Context, parts []limitedPart) error {
	users := usersOf(parts, func(q *request) []string { return q.Followers })
	if len(users) == 0 {
		return nil
	}
	records, err := r.followsOf(ctx, users)
	for i, p := range parts {
		for _, user := range p.request.Followers {
			if record := records[user]; err == nil && slices.Contains(record.Groups, p.group) {
				parts[i].followed = true
				err = r.allow(ctx, p, record.Since[p.group])
			}
		}
	}
	return err
}

// allow lets a part start at a position, if that is earlier than its present start.
func (r *Reader) allow(ctx context.Context, p limitedPart, since uint64) error {
	since, err := r.translateStart(ctx, p, since)
	p.since = min(p.since, since)
	return err
}

// applyAdmissions settles the start of a part. If it withholds a message that a user may have been a member for, the
// client gets a gap.
func (r *Reader) applyAdmissions(ctx context.Context, p limitedPart, records map[string]*admissions.Record) error {
	owed := p.owed == store.OwedAll
	for _, user := range p.request.Users {
		if since, admitted := records[user].Start(p.group); admitted {
			if err := r.allow(ctx, p, since); err != nil {
				return err
			}
		}
		moved := r.config.Admissions.WasMoved(user, p.group) || !p.followed && r.config.Admissions.WasRevoked(user, p.group)
		owed = owed || p.owed == store.OwedIfMoved && moved
	}
	if owed && p.at < p.since {
		_, next, err := r.client.GetFromLeader(ctx, streams.Messages, streams.NextOf(p.subject, p.at)) // a replica may lack it
		if err != nil {
			return err
		}
		p.request.got.Missed = p.request.got.Missed || next != 0 && next <= p.since
	}
	p.at = max(p.at, p.since)
	return nil
}

// translateStart translates the start of a follow or an admission from before a restore. Release 0.5.0 has also
// restored starts from a younger store, which lie past the end of this one.
func (r *Reader) translateStart(ctx context.Context, p limitedPart, since uint64) (uint64, error) {
	span := r.log.Restored()
	if span.Upto == 0 {
		return since, nil
	}
	reached, err := r.log.Reaches(since)
	switch {
	case err != nil || reached && !span.Replaces(since):
		return since, err
	case p.at >= span.Upto:
		return span.Upto, nil
	}
	return r.afterRestore(ctx, span, p.subject, since)
}

func (q *request) appendLimited(parts []limitedPart) []limitedPart {
	if len(q.parts) == 0 {
		return parts
	}
	bySubject := make(map[string]*part, len(q.parts))
	for _, p := range q.parts {
		bySubject[p.subject] = p
	}
	for _, limit := range q.Limited {
		for _, kind := range store.Kinds() {
			if p := bySubject[streams.SubjectOf(kind, true, []byte(limit.Group))]; p != nil {
				p.since = limit.Since
				parts = append(parts, limitedPart{part: p, request: q, group: limit.Group, owed: limit.Owed})
			}
		}
	}
	return parts
}

// followsOf asks the leader, because a replica may lack the newest follow.
func (r *Reader) followsOf(ctx context.Context, users []string) (map[string]streams.FollowsRecord, error) {
	queries := make([][]byte, len(users))
	for i, user := range users {
		queries[i] = streams.NewestOf(streams.FollowsSubject(user))
	}
	records := map[string]streams.FollowsRecord{}
	err := r.client.GetManyFromLeader(ctx, streams.Follows, queries, func(i int, data []byte, _ uint64) {
		var record streams.FollowsRecord
		_ = json.Unmarshal(data, &record) // a missing record has no groups
		records[users[i]] = record
	})
	return records, err
}
