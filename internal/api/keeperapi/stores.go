package keeperapi

import (
	"context"
	"net/http"
	"slices"
)

// StoresItem is the item of the documents that carry a Stores record. No knob refers to them.
const StoresItem = "store-record"

// Stores is the keepers' record of the fleet's message stores. Package storeplan decides how it changes.
// A value is never changed once it is shared.
type Stores struct {
	ID       string `json:"id,omitempty"` // random; revisions of different IDs cannot be compared
	Revision uint64 `json:"revision"`     // counts all changes except those of Replica.Writes
	// Supersedes is set in a fleet that was restored from a backup to take the place of the old one.
	Supersedes bool    `json:"supersedes,omitempty"`
	Shards     []Store `json:"shards,omitempty"` // by name
	// Losses has the latest reports of StoreOffer.Loss, oldest first.
	Losses []Loss `json:"losses,omitempty"`
}

// Loss records that a replaced directory may have confirmed messages after its replacement.
type Loss struct {
	ID         string `json:"id"` // see StoreOffer.Loss
	Node       string `json:"node"`
	Shard      string `json:"shard,omitempty"`
	Generation uint64 `json:"generation"` // whose gap covers those messages
}

// Store is the record of one shard.
type Store struct {
	Shard string `json:"shard,omitempty"` // "" is the main shard
	// Generation counts the stores that the shard has had. A later one may lack messages of an earlier one.
	Generation uint64    `json:"generation"`
	Copies     int       `json:"copies,omitempty"`   // 1 or 3; 0 while the shard has no store
	Replicas   []Replica `json:"replicas,omitempty"` // fewer than Copies after a removal
	Former     []Replica `json:"former,omitempty"`   // of earlier generations

	// Claims names the nodes that have a store of which there is no record: on an external NATS, or from an earlier release.
	Claims []string `json:"claims,omitempty"`
	// Conflict is set while the Claims are for different stores, and the operator has not chosen one.
	Conflict bool `json:"conflict,omitempty"`
	// Adopting is set until all three replicas of a store from an earlier release have been seen.
	Adopting bool `json:"adopting,omitempty"`
	// Joining names the two nodes to which a single store is about to grow.
	Joining []string `json:"joining,omitempty"`
	// Source is the node whose single store is being copied to the three replicas. Until then, nothing is stored.
	Source string `json:"source,omitempty"`
	// Sealed is the revision since which only the two Replicas can confirm a message, or 0.
	Sealed uint64 `json:"sealed,omitempty"`
	// Shrinking is set until the only replica has become a single store.
	Shrinking bool `json:"shrinking,omitempty"`
	// Diverged is set if an outdated copy of a single store has stored something. Both may then have used the same
	// positions for different messages, so both count as outdated. With three replicas, it says that a copy from before
	// the growth was found on the node of the newest Former, until an operator accepts that.
	Diverged bool `json:"diverged,omitempty"`
	// Emptied is set if this generation began because the directories were found empty, or to be restored, until an operator accepts that.
	Emptied bool `json:"emptied,omitempty"`
}

// Replica is a directory that holds a store.
type Replica struct {
	Node string `json:"node"`
	// Dir is the directory's identity. It is empty while the disk refuses the label.
	Dir string `json:"dir,omitempty"`
	// From is the identity that the node reported when it was chosen. It then starts Dir empty, keeps its old files,
	// and serves once From is cleared.
	From string `json:"from,omitempty"`
	// Writes is the highest StoreOffer.Writes of the directory. One that reports less is an outdated copy.
	Writes uint64 `json:"writes,omitempty"`
	// Generation is set in Store.Former.
	Generation uint64 `json:"generation,omitempty"`
	// Filling is the revision at which the replica took the place of another, until it has caught up.
	Filling uint64 `json:"filling,omitempty"`
	// Complete is set once the replica is known to have every confirmed message; see Store.Sealed.
	Complete bool `json:"complete,omitempty"`
}

// StoreData is what a node's store directory holds.
type StoreData string

// The kinds of StoreData.
const (
	DataNone    StoreData = ""
	DataSingle  StoreData = "single"
	DataGrowing StoreData = "growing" // a single store that no longer takes messages, and is to be copied to three replicas
	DataReplica StoreData = "replica"
)

// StoreOffer is what a node tells the keepers about its store directory.
type StoreOffer struct {
	Dir    string    `json:"dir,omitempty"` // see Replica.Dir; an empty directory gets a new one at each start
	Data   StoreData `json:"data,omitempty"`
	Writes uint64    `json:"writes,omitempty"` // rises while messages are stored, about once a second
	Had    uint64    `json:"had,omitempty"`    // the highest Writes of Dir that the node has noted outside the directory
	Inbox  int       `json:"inbox,omitempty"`  // its --inbox

	External  bool `json:"external,omitempty"`  // it runs with --nats, and uses no directory
	Joined    bool `json:"joined,omitempty"`    // by pushctl init or join, so that it can hold a single store despite --inbox 3
	Restoring bool `json:"restoring,omitempty"` // a restore or recovery has not finished
	Recent    bool `json:"recent,omitempty"`    // it has just started, perhaps to replace a lost node
	Unchecked bool `json:"unchecked,omitempty"` // it has stored something before it learned that the directory is outdated
	Sole      bool `json:"sole,omitempty"`      // pushctl store shrink has chosen its replica
	Rebuild   bool `json:"rebuild,omitempty"`   // its replica is damaged, and the other two can supply all its streams
	// Complete is the Store.Sealed or Replica.Filling after which the replica has had every confirmed message.
	Complete uint64 `json:"complete,omitempty"`
	// Loss identifies messages that the node may have confirmed in a replaced directory, until Stores.Losses has it.
	Loss string `json:"loss,omitempty"`
}

// HasLoss reports whether Losses has an ID. s may be nil.
func (s *Stores) HasLoss(id string) bool {
	return s != nil && slices.ContainsFunc(s.Losses, func(l Loss) bool { return l.ID == id })
}

// Of returns the record of a shard, which is empty if there is none. s may be nil.
func (s *Stores) Of(shard string) Store {
	if s != nil {
		for _, store := range s.Shards {
			if store.Shard == shard {
				return store
			}
		}
	}
	return Store{Shard: shard}
}

// Nodes returns the shard of each node that holds a store, or may hold one. s may be nil.
func (s *Stores) Nodes() map[string]string {
	nodes := map[string]string{}
	if s != nil {
		for _, store := range s.Shards {
			for _, node := range slices.Concat(store.Names(), store.Claims) {
				nodes[node] = store.Shard
			}
		}
	}
	return nodes
}

// Names returns the nodes of the replicas.
func (s Store) Names() (nodes []string) {
	for _, r := range s.Replicas {
		nodes = append(nodes, r.Node)
	}
	return nodes
}

// On returns the replica on a node.
func (s Store) On(node string) (Replica, bool) {
	i := slices.IndexFunc(s.Replicas, func(r Replica) bool { return r.Node == node })
	if i < 0 {
		return Replica{}, false
	}
	return s.Replicas[i], true
}

// StoresStatus is the record, and what the fleet still has to do to match it.
type StoresStatus struct {
	Stores
	Pending []string `json:"pending"`
}

// StoresChange is an operator's change of the record.
type StoresChange struct {
	Use   string `json:"use,omitempty"` // the node whose store its shard uses from now on
	Force bool   `json:"force,omitempty"`
	// Restores says that the caller will restore messages into the store, if it is a new one.
	Restores bool `json:"restores,omitempty"`
	// Supersede sets Stores.Supersedes.
	Supersede bool   `json:"supersede,omitempty"`
	Why       string `json:"why,omitempty"`
}

// StoresChanged is the result of a StoresChange.
type StoresChanged struct {
	Store  Store  `json:"store"`
	Effect string `json:"effect"`
}

// Stores returns the record of the stores.
func (c *Client) Stores(ctx context.Context) (*StoresStatus, error) {
	return read[*StoresStatus](ctx, c, "/v1/stores", nil)
}

// ChangeStores changes the record of the stores.
func (c *Client) ChangeStores(ctx context.Context, change StoresChange) (out *StoresChanged, err error) {
	err = c.change(ctx, http.MethodPost, "/v1/stores", change, &out, 0)
	return out, err
}
