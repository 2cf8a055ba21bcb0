package handover

// The kinds of records. Their numbers are part of the format.
const (
	// What the two processes say to each other.
	KindIntro Kind = 1 // the old one says what the new one has to be like
	KindReady Kind = 2 // the new one could take over
	KindTook  Kind = 3 // it has: written before it touches any socket of a client
	KindFail  Kind = 4 // it cannot, and ends
	KindStep  Kind = 5 // where it is, for whoever waits
	KindEnd   Kind = 6 // of what this socket has to tell

	// What a loop has.
	KindLoop     Kind = 16
	KindConn     Kind = 17
	KindDue      Kind = 18 // a deadline of a connection
	KindListener Kind = 19 // a socket that takes clients
	KindGone     Kind = 20 // a connection that was told of has ended
	KindRefused  Kind = 21 // those that the new one cannot go on with

	// What the node has.
	KindMessage Kind = 32
	KindUnheard Kind = 43 // a message with an id that no connection has had
	KindRing    Kind = 33 // replay ring of a user
	KindSocket  Kind = 34 // a socket of the private side
	KindCaller  Kind = 35 // a connection to it
	KindOrders  Kind = 36 // revocations, which only release 0.9.0 sends
	KindGuest   Kind = 37 // a user in a group that is told who comes and goes
	KindKnob    Kind = 38 // a value set on this node
	KindClosed  Kind = 39 // a connection that has ended
	KindCounts  Kind = 40 // totals by name
	KindSeen    Kind = 41 // ids of messages that are not to come twice
	KindRouter  Kind = 42 // what the register has beside its users
	KindInbox   Kind = 44 // up to where stored messages were brought to connections
	KindEvents  Kind = 45 // what the back end is yet to be told
	KindFleet   Kind = 46 // routing state: rooms, empty groups, nodes that have missed messages
	KindHistory Kind = 47 // a part of the message history; sent after the switch
	KindWebhook Kind = 56 // a webhook event of a dialect that waits, or a departure that is not reported yet
	KindMetric  Kind = 57 // a counter as /metrics shows it
)
