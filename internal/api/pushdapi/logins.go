package pushdapi

// Logins describes the clients that wait for their turn to log in.
type Logins struct {
	Queued   int64 `json:"queued"`   // connected, in a queue of the node
	Deferred int64 `json:"deferred"` // refused as busy, and told to return at a time that has not come yet
	// Level is the mean of Waiting, and Age that of OldestSeconds.
	Level         Windows `json:"level"`
	Age           Windows `json:"age"`
	OldestSeconds float64 `json:"oldest_seconds"` // the wait of the first queued client
	// Rate is the logins per second while clients wait, and ExpectedSeconds the time in which it serves them all. Both
	// are 0 if nobody waits, or the rate is not known yet.
	Rate            float64 `json:"rate"`
	ExpectedSeconds float64 `json:"expected_seconds"`
	// Partial says that the numbers and ExpectedSeconds are lower bounds. Clients that give up, or are refused before
	// their TLS handshake, retry at unknown times.
	Partial bool `json:"partial"`
}

// Waiting counts the queued and the deferred clients. l may be nil.
func (l *Logins) Waiting() int64 {
	if l == nil {
		return 0
	}
	return l.Queued + l.Deferred
}

// FleetLogins adds up the numbers of several nodes, and takes the longest of their times. It returns nil if none reports them.
func FleetLogins(nodes []*Stats) (sum *Logins) {
	for _, s := range nodes {
		l := s.Logins
		if l == nil {
			continue
		}
		if sum == nil {
			sum = &Logins{}
		}
		sum.Queued, sum.Deferred, sum.Rate = sum.Queued+l.Queued, sum.Deferred+l.Deferred, sum.Rate+l.Rate
		sum.Partial = sum.Partial || l.Partial
		sum.Level = Windows{sum.Level.S1 + l.Level.S1, sum.Level.S10 + l.Level.S10, sum.Level.S100 + l.Level.S100}
		sum.Age = Windows{max(sum.Age.S1, l.Age.S1), max(sum.Age.S10, l.Age.S10), max(sum.Age.S100, l.Age.S100)}
		sum.OldestSeconds, sum.ExpectedSeconds = max(sum.OldestSeconds, l.OldestSeconds), max(sum.ExpectedSeconds, l.ExpectedSeconds)
	}
	return sum
}
