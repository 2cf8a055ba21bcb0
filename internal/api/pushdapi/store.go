package pushdapi

// StoreState is the message stream as its leader last described it to a node.
type StoreState struct {
	Leader   string         `json:"leader,omitempty"` // a node, or a server of an external NATS
	Replicas []ReplicaState `json:"replicas"`         // with the leader
	Messages uint64         `json:"messages"`
	Bytes    int64          `json:"bytes"`
	BytesMax int64          `json:"bytes_max"`
}

// ReplicaState is the leader's view of one replica.
type ReplicaState struct {
	Node          string  `json:"node"`
	InSync        bool    `json:"in_sync"`
	Lag           uint64  `json:"lag"`            // entries of the replicated log; an entry holds one or more messages
	SilentSeconds float64 `json:"silent_seconds"` // since the leader last heard from it; 0 if it never has
}

// InSync counts the replicas that keep up.
func (s *StoreState) InSync() (n int) {
	for _, r := range s.Replicas {
		if r.InSync {
			n++
		}
	}
	return n
}

// StoreDisk is the disk under a node's replica.
type StoreDisk struct {
	FreeBytes  int64 `json:"free_bytes"`
	TotalBytes int64 `json:"total_bytes"`
	Failed     bool  `json:"failed,omitempty"` // the replica has stopped writing, usually because the disk is full
	// SyncSeconds is how long the last test write with fsync took, or the current one has taken if that is longer.
	SyncSeconds float64 `json:"sync_seconds"`
}
