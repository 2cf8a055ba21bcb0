package pushdapi

// OnlineUsersMax is the number of users in one OnlineQuery.
const OnlineUsersMax = 1000

// OnlineQuery is the body of POST /v1/online.
type OnlineQuery struct {
	Users []string `json:"users"`
}

// OnlineUsers is its response.
type OnlineUsers struct {
	Online []string `json:"online"` // in the order of the query
	// UnansweredNodes may have a connection of one of the other users.
	UnansweredNodes []string `json:"unanswered_nodes,omitempty"`
}
