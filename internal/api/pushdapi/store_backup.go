package pushdapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/storebackup"
)

// The steps of a restore, in their order.
const (
	StepScan     = "scan"     // only in an import: the main shard is read
	StepVerify   = "verify"   // the backup is read once, and nothing has changed yet
	StepPause    = "pause"    // the store takes no messages from here on
	StepKeep     = "keep"     // the messages that are not in the backup are saved
	StepMessages = "messages" // all messages are written
	StepAcks     = "acknowledgements"
	StepFollows  = "follows" // and jobs
	StepResume   = "resume"
)

// StoreRestored is the result of a restore. The counts are those of the backup.
type StoreRestored struct {
	Created time.Time `json:"created"` // of the backup
	storebackup.Counts
	Expired uint64 `json:"expired"` // messages of the backup that were left out as older than inbox.age_max
	Kept    uint64 `json:"kept"`    // messages of the store that were not in the backup

	Shards []string `json:"shards,omitempty"` // that were restored, if the store has several
	Copied uint64   `json:"copied,omitempty"` // of an import; see keeperapi.PrefixRule
}

// RestoreStep is a line of the answer to POST /v1/store/restore. The last line has Result or Error.
type RestoreStep struct {
	Step   string         `json:"step,omitempty"`
	Done   uint64         `json:"done,omitempty"` // records
	Of     uint64         `json:"of,omitempty"`
	Result *StoreRestored `json:"result,omitempty"`
	Error  string         `json:"error,omitempty"`
}

// BackupStore returns a backup of the message store, in the format of package storebackup.
// The shard "" stands for all.
func (c *Client) BackupStore(ctx context.Context, shard string) (io.ReadCloser, error) {
	resp, err := c.open(ctx, http.MethodGet, "/v1/store/backup", ofShard(shard), nil)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

func ofShard(shard string) url.Values {
	if shard == "" {
		return nil
	}
	return url.Values{"shard": {shard}}
}

// RestoreStore uploads a backup and restores one shard from it, or all for "". It calls progress from time to time.
func (c *Client) RestoreStore(ctx context.Context, shard string, backup io.Reader, progress func(RestoreStep)) (*StoreRestored, error) {
	return c.followRestore(ctx, "/v1/store/restore", ofShard(shard), backup, progress)
}

// ImportPrefix copies the data of the prefix that is being moved at a revision of the placement to its shard.
func (c *Client) ImportPrefix(ctx context.Context, revision uint64, progress func(RestoreStep)) (*StoreRestored, error) {
	return c.followRestore(ctx, "/v1/store/import", url.Values{"revision": {fmt.Sprint(revision)}}, nil, progress)
}

func (c *Client) followRestore(ctx context.Context, path string, q url.Values, body io.Reader, progress func(RestoreStep)) (*StoreRestored, error) {
	resp, err := c.open(ctx, http.MethodPost, path, q, body)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var last RestoreStep
	err = lines(resp.Body, func(line []byte) error {
		last = RestoreStep{}
		err := json.Unmarshal(line, &last)
		if err == nil && last.Step != "" {
			progress(last)
		}
		return err
	})
	switch {
	case last.Result != nil:
		return last.Result, nil
	case last.Error != "":
		return nil, errors.New(last.Error)
	case err == nil:
		err = io.ErrUnexpectedEOF
	}
	return nil, fmt.Errorf("lost contact with the node during the restore (%w); if the node is still running, the restore continues: check with pushctl store whether the store is still paused", err)
}

// StoreResumed is the answer to POST /v1/store/resume.
type StoreResumed struct {
	PausedFor string `json:"paused_for"` // "restore" or "shrink"; "" if the store was not paused
}

// ResumeStore ends a pause of the message store.
func (c *Client) ResumeStore(ctx context.Context) (r StoreResumed, err error) {
	err = c.await(ctx, http.MethodPost, "/v1/store/resume", struct{}{}, &r)
	return r, err
}

// ShrinkStore pauses the store, and prepares this node's replica to become the only copy.
func (c *Client) ShrinkStore(ctx context.Context) error {
	return c.await(ctx, http.MethodPost, "/v1/store/shrink", struct{}{}, &struct{}{})
}

// await is do for a request that may take longer than the client's timeout.
func (c *Client) await(ctx context.Context, method, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	resp, err := c.open(ctx, method, path, nil, bytes.NewReader(body))
	if err == nil {
		defer resp.Body.Close()
		err = json.NewDecoder(io.LimitReader(resp.Body, BodyMax)).Decode(out)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
		return fmt.Errorf("the node closed the connection before it reported the result (%w): repeat the request once the node runs again", err)
	}
	return err
}
