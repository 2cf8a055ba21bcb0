package backlog

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// followedPart is a part that the client may read only because its users follow the group.
type followedPart struct {
	*part
	group string
	users []string
}

// startAtFollows moves the start of each such part to the start of its follow. A client's position cannot do that:
// it is one number for all groups, and the client can make it up.
func (r *Reader) startAtFollows(ctx context.Context, requests []*request) error {
	var parts []followedPart
	var users []string
	for _, q := range requests {
		before := len(parts)
		parts = q.appendFollowed(parts)
		if len(parts) > before {
			users = append(users, q.Followers...)
		}
	}
	if len(users) == 0 {
		return nil
	}
	records, err := r.followsOf(ctx, users)
	if err != nil {
		return err
	}
	for _, p := range parts {
		p.since, err = r.followStart(ctx, p, p.earliestFollow(records))
		if err != nil {
			return err
		}
		p.at = max(p.at, p.since)
	}
	return nil
}

// followStart translates the start of a follow that a restore has brought. Release 0.5.0 has also restored starts from
// a younger store, which lie past the end of this one.
func (r *Reader) followStart(ctx context.Context, p followedPart, since uint64) (uint64, error) {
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

func (q *request) appendFollowed(parts []followedPart) []followedPart {
	if len(q.parts) == 0 {
		return parts
	}
	for _, group := range q.OnlyFollowed {
		subject := streams.MessageSubject(true, []byte(group))
		if i := slices.IndexFunc(q.parts, func(p *part) bool { return p.subject == subject }); i >= 0 {
			parts = append(parts, followedPart{q.parts[i], group, q.Followers})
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

// earliestFollow returns 0 if none of the users follows the group. A back end has then added the connection.
func (p followedPart) earliestFollow(records map[string]streams.FollowsRecord) uint64 {
	var starts []uint64
	for _, user := range p.users {
		if record := records[user]; slices.Contains(record.Groups, p.group) {
			starts = append(starts, record.Since[p.group])
		}
	}
	if len(starts) == 0 {
		return 0
	}
	return slices.Min(starts)
}
