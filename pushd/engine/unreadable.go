package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// A replica has files besides its blocks, which only the server can judge. If it fails to open one, the replica is
// damaged, whichever file that is. The server then either does not start, or runs without that stream.

// ErrUnreadable is returned by Open if the server cannot open the files of a replica, although their disk has space.
var ErrUnreadable = errors.New("the embedded NATS server cannot open this node's replica")

// explainStart marks the error of a start that has failed on the files of a replica.
func (e *Engine) explainStart(err error, dir string) error {
	s := e.cfg.Store
	if s != nil && s.Copies != "" && s.Format.IsOpenError(err.Error()) && hasRoom(dir) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}

// watchOpening ends when each of the streams has either joined its Raft group, or has been found damaged.
func (e *Engine) watchOpening(dir string, closed []string) {
	const groupChecksMax = 20
	withoutGroup := map[string]int{} // checks, by stream
	for len(closed) > 0 {
		select {
		case <-e.ended:
			return
		case <-time.After(time.Second):
		}
		info, err := e.report(&server.JSzOptions{Account: globalAccount, Streams: true, RaftGroups: true})
		if err != nil || e.Held() || !hasRoom(dir) {
			continue
		}
		for _, account := range info.AccountDetails {
			for _, s := range account.Streams {
				if s.RaftGroup != "" && e.raftGroup(s.RaftGroup).ID != "" {
					closed = slices.DeleteFunc(closed, func(name string) bool { return name == s.Name })
				}
			}
		}
		if len(closed) == 0 {
			return
		}
		for _, h := range e.server.Healthz(&server.HealthzOptions{Details: true}).Errors {
			if h.Consumer == "" && e.cfg.Store.Format.LacksRaftGroup(h.Error) {
				withoutGroup[h.Stream]++
			}
			failed := e.cfg.Store.Format.IsOpenError(h.Error) || withoutGroup[h.Stream] >= groupChecksMax
			if i := slices.Index(closed, h.Stream); i >= 0 && failed {
				e.noteDamage(map[string]error{h.Stream: fmt.Errorf("%w: %s", ErrUnreadable, h.Error)})
				closed = slices.Delete(closed, i, i+1)
			}
		}
	}
}

// OthersHaveStore is CanBeRebuilt for an engine without a store, whose node has a replica that does not open.
func (e *Engine) OthersHaveStore(ctx context.Context) bool {
	peers, _ := e.Peers()
	at := storeURLs(peers)
	if len(at) < copies-1 {
		return false
	}
	c, err := e.dial(strings.Join(at, ","))
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, consultMax)
	defer cancel()
	var names server.JSApiStreamNamesResponse
	if poll(ctx, func() error { return ask(ctx, c, server.JSApiStreams, struct{}{}, &names) }) != nil || len(names.Streams) == 0 {
		return false
	}
	return !slices.ContainsFunc(names.Streams, func(stream string) bool { return !e.othersHave(ctx, c, stream) })
}
