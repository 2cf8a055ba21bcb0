package roles

import "github.com/pushfleet/pushfleet/internal/api/keeperapi"

// Claim is a process that presents a host's token, and is not the host's registered process. It is the host after a
// restart or a move, or it runs on a copy of the host's disk.
type Claim struct {
	AtHome bool // it connects from the host's recorded address
	// Leased says that the registered process has renewed its lease recently, or has had no chance to find this leader.
	Leased bool
	Heard  bool // the registered process has a live session
}

// Granted reports whether the process may act for the host. From another address, a lost session is not enough,
// because the original also loses its session in an election.
func (c Claim) Granted() bool { return !c.Heard && (c.AtHome || !c.Leased) }

// NameReusable reports whether a new host may take the name of a removed one. The record of the stores must have dropped
// the name first, or it would wait for the old replica on the new host.
func NameReusable(record *keeperapi.Stores, name string) bool {
	_, holds := record.Nodes()[name]
	return !holds
}
