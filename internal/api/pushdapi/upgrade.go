package pushdapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
)

// UpgradeStep is a line of the answer to POST /v1/upgrade: a step, or the end.
type UpgradeStep struct {
	Step  string `json:"step,omitempty"`
	Done  bool   `json:"done,omitempty"`
	Error string `json:"error,omitempty"` // with Done: the node goes on as it was

	// With Done and no Error.
	PID            int     `json:"pid,omitempty"`
	Connections    int64   `json:"connections,omitempty"`
	SilenceSeconds float64 `json:"silence_s,omitempty"` // in which no client was served
	Seconds        float64 `json:"seconds,omitempty"`
}

// Upgrade has the node go on with the program that lies where it was started from.
// f hears of each step.
func (c *Client) Upgrade(ctx context.Context, f func(step string)) (end UpgradeStep, err error) {
	resp, err := c.open(ctx, http.MethodPost, "/v1/upgrade", nil, nil)
	if err != nil {
		return end, err
	}
	defer resp.Body.Close()
	err = lines(resp.Body, func(line []byte) error {
		var s UpgradeStep
		if err := json.Unmarshal(line, &s); err != nil {
			return fmt.Errorf("upgrade: %w", err)
		}
		if end = s; !s.Done {
			f(s.Step)
		}
		return nil
	})
	switch {
	case err != nil:
		return end, err
	case !end.Done:
		return end, fmt.Errorf("the node's response ended before the upgrade finished (%w): see the node's log for the result", io.ErrUnexpectedEOF)
	case end.Error != "":
		return end, errors.New(end.Error)
	}
	return end, nil
}
