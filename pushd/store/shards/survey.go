package shards

import (
	"context"
	"fmt"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/maintenance"
)

// surveyFormat is one shard's part of a page token. The parts are separated by dots.
const surveyFormat = "%x-%x"

// Survey returns one page of the survey of all shards, with the n users who have the most messages waiting in it.
// after is "" or the Next of the previous page. The error is store.ErrPageToken or store.ErrUnavailable.
func (s *Store) Survey(ctx context.Context, after string, n int) (*pushdapi.Inboxes, error) {
	shards := s.Layout().shards
	positions, err := parsePageToken(after, len(shards))
	if err != nil {
		return nil, err
	}
	limit := pushdapi.InboxRowsMax / 2 / len(shards) // each message and each acknowledgement may add a row
	var rows []pushdapi.InboxRow
	more := false
	for i, one := range shards {
		page, err := one.Survey(ctx, positions[i], limit)
		if err != nil {
			return nil, err
		}
		rows = append(rows, page.Rows...)
		positions[i] = page.Next
		more = more || page.More
	}
	all := pushdapi.SumInboxes(rows, n)
	if more {
		all.Next = pageToken(positions)
	}
	return all, nil
}

func pageToken(positions []maintenance.SurveyPosition) string {
	parts := make([]string, len(positions))
	for i, p := range positions {
		parts[i] = fmt.Sprintf(surveyFormat, p.Messages, p.Acks)
	}
	return strings.Join(parts, ".")
}

// parsePageToken returns a position per shard. A shard that was added after the token begins at its start.
func parsePageToken(token string, shards int) ([]maintenance.SurveyPosition, error) {
	positions := make([]maintenance.SurveyPosition, shards)
	if token == "" {
		return positions, nil
	}
	parts := strings.SplitN(token, ".", shards)
	for i, part := range parts {
		_, _ = fmt.Sscanf(part, surveyFormat, &positions[i].Messages, &positions[i].Acks) // checked below
	}
	if pageToken(positions[:len(parts)]) != token {
		return nil, store.ErrPageToken
	}
	return positions, nil
}
