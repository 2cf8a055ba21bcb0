package message

// InfoMax limits the info of a member of a presence group, in bytes of JSON.
const InfoMax = 1024

// RosterUpdate changes the member list of a presence group on one node, in one step.
type RosterUpdate struct {
	Group   string
	Changes []MemberChange
	Silent  bool // the changes cause no join and leave frames
	Crowded bool // the group has too many members, so the list is out of date
	Closed  bool // the node has no members any more, and forgets the list
}

// MemberChange says that a member has joined, has new info, or has left.
type MemberChange struct {
	User string
	Info string // JSON, or empty
	Left bool
}
