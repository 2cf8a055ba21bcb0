package keeperapi

// Peer is a node as the others of its fleet are told of it. Keepers hold peers in
// the leader's memory only: a new leader hears of each from the node itself.
type Peer struct {
	ID      string `json:"id"`
	Epoch   string `json:"epoch,omitempty"`   // of this start of its process
	Address string `json:"address,omitempty"` // where its engine listens, host:port; "" before it is open
	Inbox   int    `json:"inbox,omitempty"`   // how many nodes keep stored messages with it; 0: it keeps none
	Copies  string `json:"copies,omitempty"`  // where the others of those reach it, host:port
	Brings  bool   `json:"brings,omitempty"`  // it has messages from when it kept them alone, for the others to keep too: nobody may store any before
	// Store is for the keepers' record, which decides the three fields above. Keepers do not pass it on.
	Store StoreOffer `json:"store,omitzero"`
	// Gateway is set by the keepers for the node of a host in the state HostGateway, and by a node with LabelRole.
	Gateway bool `json:"gateway,omitempty"`
	// Linked is set while the node can exchange messages with at least one other node.
	Linked bool `json:"linked,omitempty"`
	// Key is the public key of the node's connections, once the fleet has begun to rotate its secret.
	Key string `json:"key,omitempty"`
	// SecretStep is one more than the Peers.SecretStep that the node has applied.
	// Keepers do not pass it on.
	SecretStep uint64 `json:"secret_step,omitempty"`

	Region string    `json:"region,omitempty"` // its label of that name
	Shard  string    `json:"shard,omitempty"`  // of its replica; "" is the main shard
	Aside  StoreRole `json:"aside,omitzero"`   // see SeenFrom
	// Placed is one more than the Placement.Revision that the node has applied.
	// Keepers do not pass it on.
	Placed uint64 `json:"placed,omitempty"`
	// Settings has the host's own values for the keys of the item "settings". Keepers pass it only to joining hosts.
	Settings string `json:"settings,omitempty"`
	// Returned is when this leader admitted the node after other nodes had run without it, or 0.
	// A change tells a running node that other nodes may have dropped it.
	Returned Time `json:"returned_ms,omitempty"`
}

// PeerElsewhere is the address of a node whose messages go through a NATS that runs
// elsewhere.
const PeerElsewhere = "nats"

// Peers is all that a node is told of others.
type Peers struct {
	Secret string `json:"secret"` // that all nodes of the fleet have, and nobody else
	List   []Peer `json:"list"`   // with the node itself
	// Partial is set while a new leader has not heard of all yet: nodes that are not
	// in the list are as they were.
	Partial bool `json:"partial,omitempty"`
	// LastStart is when this leader last saw a node start, or 0. If it changes together with a node's Peer.Returned,
	// the started node may have published without knowing that node.
	LastStart Time `json:"last_start_ms,omitempty"`

	// Accepted are the other secrets that nodes may present during a rotation.
	Accepted []string `json:"accepted,omitempty"`
	// SecretStep counts the changes of Secret and Accepted.
	SecretStep uint64 `json:"secret_step,omitempty"`
	// Origin is the fleet's first secret, once it has been replaced. It opens nothing, but still identifies the fleet.
	Origin string `json:"origin,omitempty"`
	// Removed names the nodes that must be dropped even if they respond.
	Removed []string `json:"removed,omitempty"`
	// Leaving names the hosts whose removal is in progress.
	Leaving []string `json:"leaving,omitempty"`
	// Hosts names the joined hosts that are neither gateways nor shadows, including those that are down.
	Hosts []string `json:"hosts,omitempty"`
	// TrustRevision is the Bundle.Revision that a host should have.
	TrustRevision uint64 `json:"trust_revision,omitempty"`
	// Stores has the shard of each store node, including those that are down and no longer in List.
	Stores map[string]string `json:"stores,omitempty"`
	// Record is nil until the keepers have sent one.
	Record *Stores `json:"store_record,omitempty"`
	// OnGateway is set by a node from its own entry in List.
	OnGateway bool `json:"on_gateway,omitempty"`
	// Current is set by a node once the keepers have sent a list with its own process. Until then, Record may be outdated.
	Current bool `json:"-"`
	// Placement is nil in a fleet that has neither added a shard nor pinned a prefix.
	Placement *Placement `json:"placement,omitempty"`
}

// PeersMax bounds the nodes that reach each other.
const PeersMax = 1000

// PeerHandler is a Handler whose Hello names a Peer.
type PeerHandler interface {
	Peers(Peers)
}
