package engine

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/pushfleet/pushfleet/pushd/store/engine/filestore"
)

// deletePrefix is followed by the name of a stream. The request is a JSON array of positions, and the response is
// empty, or the text of an error.
const deletePrefix = "push.delete."

// answerDeletions serves DeleteTogether.
func (r *Replica) answerDeletions() error {
	c, err := r.transport.Local()
	if err != nil {
		return err
	}
	_, err = c.Subscribe(deletePrefix+"*", func(m *nats.Msg) {
		var response []byte
		if err := r.deleteRecords(strings.TrimPrefix(m.Subject, deletePrefix), m.Data); err != nil {
			response = []byte(err.Error())
		}
		_ = m.Respond(response) // the other node repeats the deletions
	})
	return errors.Join(err, c.Flush())
}

func (r *Replica) deleteRecords(stream string, request []byte) error {
	var positions []uint64
	if err := json.Unmarshal(request, &positions); err != nil {
		return err
	}
	_ = os.WriteFile(r.purgeFile(stream), nil, 0o600) // saveCheckpoint reports a failing disk
	return filestore.Delete(r.server.Server, stream, positions)
}

// DeleteTogether deletes records of a stream with one sync. Only a store without replicas that syncs each write serves
// it. After an error, use the server's own request for each record.
func DeleteTogether(ctx context.Context, c *nats.Conn, stream string, positions []uint64) error {
	request, _ := json.Marshal(positions) // only numbers
	m, err := c.RequestWithContext(ctx, deletePrefix+stream, request)
	if err == nil && len(m.Data) > 0 {
		err = errors.New(string(m.Data))
	}
	return err
}
