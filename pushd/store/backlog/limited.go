package backlog

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/admissions"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// limitedPart is a part that the client may read only from a follow or an admission of one of its users on.
type limitedPart struct {
	*part
	request *request
	group   string
}

// notAdmitted is part.since of a limitedPart until a follow or an admission is found.
const notAdmitted = math.MaxUint64

// startAtAdmissions moves the start of each such part to the earliest follow or admission. A client's position cannot
// do that: it is one number for all groups, and the client can make it up.
func (r *Reader) startAtAdmissions(ctx context.Context, requests []*request) error {
	var parts []limitedPart
	for _, q := range requests {
		parts = q.appendLimited(parts)
	}
	if err := r.applyFollows(ctx, parts); err != nil {
		return err
	}
	parts = slices.DeleteFunc(parts, func(p limitedPart) bool { return p.since <= p.at })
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
	for _, p := range parts {
		for _, user := range p.request.Followers {
			if record := records[user]; err == nil && slices.Contains(record.Groups, p.group) {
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
	followed := p.since != notAdmitted
	var certain uint64 // before this position, a user may have been in the group without the right to read that now
	unsettled := false
	for _, user := range p.request.Users {
		record := records[user]
		if _, ok := record.Start(p.group); !ok && !followed {
			r.config.Admissions.Repair(user, record, p.group, p.upto)
		}
		since, admitted := record.Start(p.group)
		if admitted {
			if err := r.allow(ctx, p, since); err != nil {
				return err
			}
			unsettled = unsettled || p.at < record.Complete && r.now().Sub(time.UnixMilli(record.CompleteAt)).Abs() < admissions.SettleTime
		}
		_, known := record.Groups[p.group]
		if r.config.Admissions.WasMoved(user, p.group) {
			certain = notAdmitted
		} else if known || !followed {
			certain = max(certain, record.CertainFrom(p.group))
		}
	}
	if p.since == notAdmitted { // the users' admissions have ended, or are in other shards
		p.since = p.upto
	}
	withheld := false
	if upto := min(p.since, certain); p.at < upto {
		_, next, err := r.client.GetFromLeader(ctx, streams.Messages, streams.NextOf(p.subject, p.at)) // a replica may lack it
		if err != nil {
			return err
		}
		withheld = next != 0 && next <= upto
	}
	p.request.unsettled = p.request.unsettled || withheld && unsettled
	p.request.got.Missed = p.request.got.Missed || withheld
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
	for _, group := range q.Limited {
		subject := streams.MessageSubject(true, []byte(group))
		if i := slices.IndexFunc(q.parts, func(p *part) bool { return p.subject == subject }); i >= 0 {
			q.parts[i].since = notAdmitted
			parts = append(parts, limitedPart{q.parts[i], q, group})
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
