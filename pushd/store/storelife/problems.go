package storelife

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/storeplan"
)

// SecondStore returns advice if the node is meant to have a store, or has one, that is not the fleet's, and otherwise "".
// me is the node as it has announced itself, and dir is the path of its directory.
func SecondStore(f *Facts, me keeperapi.Peer, dir string) string {
	if f.Peers == nil || f.Offer.Inbox == 0 || f.Offer.External {
		return ""
	}
	store, o := f.store(), f.Offer
	names := storeplan.Holders(store, append(slices.Clone(f.Peers.List), me))
	holders := strings.Join(names, ", ")
	export := "export its messages with pushctl store backup FILE --from " + dir
	use := "pushctl store use " + me.ID
	switch r, recorded := store.On(me.ID); {
	case store.Conflict && slices.Contains(store.Claims, me.ID):
		return fmt.Sprintf("the nodes %s have different stores, so stored messages are refused: choose one with pushctl store use NODE", strings.Join(store.Claims, ", "))
	case recorded && store.Diverged && store.Copies == 1:
		return fmt.Sprintf("an outdated copy of the store has stored data while the keepers were away, so neither it nor the original can continue: export each with pushctl store backup FILE --from DIR, run %s --force, and restore both files", use)
	case recorded && storeplan.StateOf(r, o) == storeplan.Outdated && store.Copies > 1 && store.Source != me.ID:
		return dir + " is an outdated copy of a replica, and is not served: put the current directory back, or start the other two replicas, from which this node then gets a new copy"
	case recorded && storeplan.StateOf(r, o) == storeplan.Outdated:
		return fmt.Sprintf("%s is an outdated copy of the store, and is not served: put the current directory back, or see what %s would do", dir, use)
	case recorded && storeplan.StateOf(r, o) == storeplan.Foreign:
		return fmt.Sprintf("%s holds another store than the recorded one, and is not served: put the recorded directory back, or see what %s would do", dir, use)
	case recorded || slices.Contains(names, me.ID):
	case o.Data == keeperapi.DataSingle || o.Data == keeperapi.DataGrowing:
		if holders != "" || f.Role.Copies > 0 || store.Generation > 0 {
			return fmt.Sprintf("this node's store is not the fleet's, which is on %s: %s, and restart it without --inbox; or make it the fleet's store with %s", cmp.Or(holders, "no single node"), export, use)
		}
	case o.Inbox == 1 && holders != "":
		return fmt.Sprintf("node %s already holds the fleet's stored messages: restart this node without --inbox; if that store is permanently lost, run %s", holders, use)
	}
	return ""
}

// CannotGrow returns why the node's flags keep its single store from growing, or "".
func CannotGrow(f *Facts) string {
	if f.Offer.Inbox != 1 || len(f.waiting()) < 2 {
		return ""
	}
	return "this node runs with --inbox 1, although two more nodes wait for a replica: to keep one replica, restart those without --inbox; for three, set inbox = 3 here and restart this node"
}
