package maintain

import (
	"context"
	"net/http"
	"time"

	"github.com/pushfleet/pushfleet/pushd/store/engine"
)

// QuestionSoleReplica asks a node whether its replica has given up the right to become the only copy.
const QuestionSoleReplica = "sole-replica"

const (
	answerGivenUp = "given up"
	confirmMax    = 5 * time.Second // for that answer
	confirmEvery  = 100 * time.Millisecond
)

// AnswerSoleReplica answers QuestionSoleReplica. replica may be nil.
func AnswerSoleReplica(replica *engine.Replica) []byte {
	if replica == nil || replica.CheckNotSoleReplica() != nil {
		return []byte("not yet")
	}
	return []byte(answerGivenUp)
}

// confirmNotSole returns nil once the node that was chosen for a shrink can no longer start as the only copy.
func (s *Service) confirmNotSole(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, confirmMax)
	defer cancel()
	for !s.Removed(node) && string(s.Ask(ctx, node, QuestionSoleReplica)) != answerGivenUp {
		select {
		case <-time.After(confirmEvery):
		case <-ctx.Done():
			return refuse(http.StatusConflict, "store_paused", "the store stays paused, because %s has not confirmed the cancellation and could still start as the only replica, "+
				"without the messages stored from now on: start it with --inbox 3, or run pushctl nodes remove %[1]s if it is lost; then run pushctl store resume again, within 10 minutes if you removed the node", node)
		}
	}
	return nil
}
