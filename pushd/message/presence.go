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

// IsCrowded reports whether a presence group with a number of users has no member list. A group that was crowded
// stays so until it is a tenth below the limit, because each return of the list sends all of it to every member.
func IsCrowded(users, limit int, was bool) bool {
	return users > limit || was && users > limit-limit/10
}
