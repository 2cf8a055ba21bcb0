package ask

import (
	"context"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// AskPeer is AskOne for regular requests in a large fleet: it opens no connections to the other nodes.
func (a *Asker) AskPeer(ctx context.Context, p keeperapi.Peer, question string) []byte {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return a.connTo(p).ask(ctx, question)
}

func (a *Asker) connTo(p keeperapi.Peer) *conn {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.e == nil {
		return nil
	}
	peers, _ := a.e.Peers()
	a.closeDeparted(peers)
	return a.dial(p)
}
