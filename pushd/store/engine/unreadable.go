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
func (f files) explainStart(err error, dir string) error {
	s := f.store
	if s != nil && s.Copies != "" && s.Format.IsOpenError(err.Error()) && hasRoom(dir) {
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return err
}

// watchOpening ends when each of the streams has either joined its Raft group, or has been found damaged.
func (in *Integrity) watchOpening(dir string, closed []string) {
	const groupChecksMax = 20
	withoutGroup := map[string]int{} // checks, by stream
	for len(closed) > 0 && in.ended.wait(time.After(time.Second)) {
		info, err := in.server.report(&server.JSzOptions{Account: globalAccount, Streams: true, RaftGroups: true})
		if err != nil || in.transport.Held() || !hasRoom(dir) {
			continue
		}
		for _, s := range streamsIn(info) {
			if s.RaftGroup != "" && in.server.raftGroup(s.RaftGroup).ID != "" {
				closed = slices.DeleteFunc(closed, func(name string) bool { return name == s.Name })
			}
		}
		if len(closed) == 0 {
			return
		}
		for _, h := range in.server.Healthz(&server.HealthzOptions{Details: true}).Errors {
			if h.Consumer == "" && in.store.Format.LacksRaftGroup(h.Error) {
				withoutGroup[h.Stream]++
			}
			failed := in.store.Format.IsOpenError(h.Error) || withoutGroup[h.Stream] >= groupChecksMax
			if i := slices.Index(closed, h.Stream); i >= 0 && failed {
				in.noteDamage(map[string]error{h.Stream: fmt.Errorf("%w: %s", ErrUnreadable, h.Error)})
				closed = slices.Delete(closed, i, i+1)
			}
		}
	}
}

// CanBeRebuilt reports whether the node's replica is damaged, and the other two can supply all its streams. Call it
// repeatedly. An engine without a store assumes that the node has a replica that does not open.
func (e *Engine) CanBeRebuilt(ctx context.Context) bool {
	if e.Integrity != nil {
		return e.Integrity.canBeRebuilt(ctx)
	}
	closed := &Integrity{files: files{node: e.node, log: e.log}}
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
	return !slices.ContainsFunc(names.Streams, func(stream string) bool { return !closed.othersHave(ctx, c, stream) })
}
