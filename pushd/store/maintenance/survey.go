package maintenance

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/acks"
	"github.com/pushfleet/pushfleet/pushd/store/streams"
)

// errPageFull ends the scan of a page.
var errPageFull = errors.New("the page is full")

// SurveyPosition is where a page of a survey begins. The zero value is the first page.
type SurveyPosition struct{ Messages, Acks uint64 }

// SurveyPage describes the unacknowledged and parked messages in one part of the store.
type SurveyPage struct {
	Rows []pushdapi.InboxRow // one per user, in no order
	Next SurveyPosition
	More bool
}

// Survey reads up to limit messages and up to limit acknowledgements. A user can occur on several pages.
func (op *Operator) Survey(ctx context.Context, from SurveyPosition, limit int) (*SurveyPage, error) {
	op.surveying.Lock() // limits the load on the store
	defer op.surveying.Unlock()
	page := &SurveyPage{Next: from}
	cursors := map[string]acks.Cursor{}
	moreAcks, err := op.scanPage(ctx, streams.Acks, streams.AckPrefix, &page.Next.Acks, limit, func(user string, r *streams.Record) {
		var c acks.Cursor
		if json.Unmarshal(r.Data, &c) == nil {
			cursors[user] = c
		}
	})
	if err != nil {
		return nil, err
	}
	rows := map[string]pushdapi.InboxRow{}
	for user, c := range cursors {
		if c.Parked > 0 {
			rows[user] = pushdapi.InboxRow{User: user, Parked: c.Parked}
		}
	}
	var messages []surveyed
	moreMessages, err := op.scanPage(ctx, streams.Messages, streams.UserPrefix, &page.Next.Messages, limit, func(user string, r *streams.Record) {
		messages = append(messages, surveyed{user, r.Seq, r.Size(), streams.FirstStored(r.Header, r.Time)})
	})
	if err == nil && (moreAcks || from.Acks > 0) {
		err = op.addMissingCursors(ctx, cursors, messages)
	}
	if err != nil {
		return nil, err
	}
	messages = slices.DeleteFunc(messages, func(m surveyed) bool {
		name := []byte(m.user)
		return m.seq <= max(cursors[m.user].Seq, op.config.Deletions.Displaced(false, name)) || m.storedAt.UnixMilli() <= op.config.Deletions.Cleared(false, name)
	})
	users := make([]string, len(messages))
	for i, m := range messages {
		users[i] = m.user
	}
	surplusBefore, err := op.config.SurplusBefore(ctx, users)
	if err != nil {
		return nil, errors.Join(store.ErrUnavailable, err)
	}
	for _, m := range messages {
		if c := cursors[m.user]; m.seq >= surplusBefore[m.user] {
			rows[m.user] = rows[m.user].Merge(pushdapi.InboxRow{User: m.user, Waiting: 1, Bytes: m.size, Oldest: m.storedAt, Tries: c.Tries})
		}
	}
	page.Rows = slices.Collect(maps.Values(rows))
	page.More = moreAcks || moreMessages
	return page, nil
}

// surveyed is a message without its data.
type surveyed struct {
	user     string
	seq      uint64
	size     int64
	storedAt time.Time
}

func (op *Operator) addMissingCursors(ctx context.Context, cursors map[string]acks.Cursor, messages []surveyed) error {
	var users []string
	for _, m := range messages {
		if _, ok := cursors[m.user]; !ok {
			users = append(users, m.user)
		}
	}
	loaded, err := op.cursors.Load(ctx, users...)
	maps.Copy(cursors, loaded)
	return err
}

// scanPage reads up to limit records after a position, and advances the position. It calls each with the records of
// this shard's users. Unlike the other tasks, it fails once the store has been silent for streams.UpdateTimeout.
func (op *Operator) scanPage(ctx context.Context, stream, prefix string, position *uint64, limit int, each func(user string, r *streams.Record)) (more bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(streams.UpdateTimeout, cancel)
	defer silence.Stop()
	records := streams.Range{Stream: stream, After: *position, Upto: streams.Unlimited, NoData: stream == streams.Messages}
	err = op.client.Scan(ctx, records, func(r *streams.Record) error {
		if limit == 0 {
			return errPageFull
		}
		limit--
		*position = r.Seq
		silence.Reset(streams.UpdateTimeout)
		token, hasPrefix := strings.CutPrefix(r.Subject, prefix)
		name, valid := streams.ReadName(nil, token)
		if user := string(name); hasPrefix && valid && !store.IsGroupsOf(user) && op.config.Belongs(user) {
			each(user, r)
		}
		return nil
	})
	if err != nil && !errors.Is(err, errPageFull) {
		return false, errors.Join(store.ErrUnavailable, err)
	}
	return err != nil, nil
}
