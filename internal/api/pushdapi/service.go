package pushdapi

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"time"
)

// Timely is the age up to which a delivered message counts as on time.
const Timely = time.Second

// Overdue is the time for which a message may wait for its client's connection, or for the application's handler,
// before the user counts as unserved. It is longer than Timely, because it must cover a reconnect or a request.
const Overdue = 3 * time.Second

// Service is the measure that all instruments read: what clients were owed, what they received, and how late. It
// describes a connection, an application on a node, or a node. Rates are messages per second.
type Service struct {
	Owed      Windows `json:"owed"`
	Delivered Windows `json:"delivered"`
	Lost      Windows `json:"lost"` // dropped, reported as a gap, or sent to a group that the client was refused
	Age       Windows `json:"age"`  // mean seconds from the publish to the client, of the delivered messages

	// Handled is the mean time in seconds from the publish until the application has finished a message: Age, plus the
	// time after the write in the latest receipts. It is 0 without a recent receipt. A connection keeps its latest values.
	Handled Windows `json:"handled,omitzero"`

	// A connection has none of these.
	Timely   Windows       `json:"timely,omitzero"` // the part of Delivered that was at most one second old
	Users    int64         `json:"users,omitempty"`
	Unserved int64         `json:"unserved,omitempty"` // the part of Users that is not served now; an estimate above 64
	Totals   ServiceTotals `json:"totals,omitzero"`

	Silent    int64 `json:"silent,omitempty"`    // the part of Users whose clients do not answer; from a sample
	Reporting int64 `json:"reporting,omitempty"` // the part of Users whose clients report their failures; likewise
	Measured  int64 `json:"measured,omitempty"`  // the part of Users whose clients send receipts; likewise

	Receipted Windows `json:"receipted,omitzero"` // the messages in the clients' receipts
}

// ServiceTotals are the counters of a Service, since the last start or upgrade.
type ServiceTotals struct {
	Owed       uint64            `json:"owed"`
	Delivered  uint64            `json:"delivered"`
	Timely     uint64            `json:"timely"`
	LostBy     map[string]uint64 `json:"lost_by,omitempty"` // by a drop reason, LostInGap or LostUnsubscribed
	AgeSeconds float64           `json:"age_seconds"`       // of all delivered messages together

	Receipted         uint64  `json:"receipted,omitempty"`           // messages in the clients' receipts
	HandledSeconds    float64 `json:"handled_seconds,omitempty"`     // from publish to handled, of those messages together
	AfterWriteSeconds float64 `json:"after_write_seconds,omitempty"` // the part of HandledSeconds after the node's write
}

// The reasons of a loss, apart from the drop reasons.
const (
	LostInGap        = "gap"
	LostUnsubscribed = "unsubscribed"
)

// Lost returns the number of lost messages.
func (t *ServiceTotals) Lost() (n uint64) {
	for _, count := range t.LostBy {
		n += count
	}
	return n
}

// Add adds the totals of another loop or application.
func (t *ServiceTotals) Add(o *ServiceTotals) {
	t.Owed += o.Owed
	t.Delivered += o.Delivered
	t.Timely += o.Timely
	t.AgeSeconds += o.AgeSeconds
	t.Receipted += o.Receipted
	t.HandledSeconds += o.HandledSeconds
	t.AfterWriteSeconds += o.AfterWriteSeconds
	for reason, n := range o.LostBy {
		if t.LostBy == nil {
			t.LostBy = map[string]uint64{}
		}
		t.LostBy[reason] += n
	}
}

// Served returns the number of users who are neither unserved nor silent.
func (s *Service) Served() int64 { return max(0, s.Users-s.Unserved-s.Silent) }

// Untimely returns the share of the owed messages that were lost, were late or are overdue, over 1, 10 or 100 s.
func (s *Service) Untimely(seconds int) float64 {
	return s.shareOfOwed(max(s.Lost.Of(seconds), s.Owed.Of(seconds)-s.Timely.Of(seconds)), seconds)
}

// LostShare returns the share of the owed messages that were lost, over 1, 10 or 100 s.
func (s *Service) LostShare(seconds int) float64 { return s.shareOfOwed(s.Lost.Of(seconds), seconds) }

// shareOfOwed lets a share fade once less than one message is left in the window.
func (s *Service) shareOfOwed(rate float64, seconds int) float64 {
	return min(1, max(0, rate)/max(s.Owed.Of(seconds), 1/float64(seconds)))
}

// Add adds the service of another node or application. A user on several nodes counts once for each.
func (s *Service) Add(o *Service) {
	s.Age = joinMeans(s.Age, s.Delivered, o.Age, o.Delivered)
	s.Handled = joinMeans(s.Handled, s.handledRate(), o.Handled, o.handledRate())
	s.Receipted = s.Receipted.Plus(o.Receipted)
	s.Owed = s.Owed.Plus(o.Owed)
	s.Delivered = s.Delivered.Plus(o.Delivered)
	s.Timely = s.Timely.Plus(o.Timely)
	s.Lost = s.Lost.Plus(o.Lost)
	s.Users += o.Users
	s.Unserved += o.Unserved
	s.Silent += o.Silent
	s.Reporting += o.Reporting
	s.Measured += o.Measured
	s.Totals.Add(&o.Totals)
}

// handledRate returns the rate of the messages behind Handled.
func (s *Service) handledRate() Windows {
	rate := func(seconds int) float64 {
		if s.Handled.Of(seconds) == 0 {
			return 0
		}
		return max(s.Delivered.Of(seconds), s.Receipted.Of(seconds))
	}
	return Windows{S1: rate(1), S10: rate(10), S100: rate(100)}
}

// joinMeans returns the mean of two means, which are of messages with the given rates.
func joinMeans(a, aRate, b, bRate Windows) Windows {
	mean := func(seconds int) float64 {
		x, y := aRate.Of(seconds), bRate.Of(seconds)
		if x+y == 0 {
			return 0
		}
		return (x*a.Of(seconds) + y*b.Of(seconds)) / (x + y)
	}
	return Windows{S1: mean(1), S10: mean(10), S100: mean(100)}
}

// FleetService adds up the service of some nodes, and counts a user who is on several of them once. It returns nil if
// none of them measures its service.
func FleetService(nodes []*Stats) (sum *Service) {
	var online, unserved []Numbers
	for _, s := range nodes {
		if s.Service == nil || s.Shadow {
			continue
		}
		sum = cmp.Or(sum, &Service{})
		sum.Add(s.Service)
		var harmed Numbers
		for _, one := range s.Series {
			if one.SeriesKey == (SeriesKey{Kind: SeriesOnline}) {
				online = append(online, one.Users)
			} else if slices.Contains(UnservedKinds(), one.Kind) {
				harmed = AddToSketch(harmed, one.Users...)
			}
		}
		unserved = append(unserved, harmed)
	}
	if sum != nil {
		sum.Users = int64(math.Round(float64(sum.Users) * DistinctShare(online)))
		sum.Reporting = int64(math.Round(float64(sum.Reporting) * DistinctShare(online)))
		sum.Measured = int64(math.Round(float64(sum.Measured) * DistinctShare(online)))
		sum.Unserved = min(sum.Users, int64(math.Round(float64(sum.Unserved)*DistinctShare(unserved))))
		sum.Silent = min(sum.Silent, sum.Users-sum.Unserved)
	}
	return sum
}

// Harm is one way in which a connection is not served now.
type Harm struct {
	// Kind is one of UnservedKinds, or RequestUnacked.
	Kind    string  `json:"kind"`
	Reason  string  `json:"reason"`
	Group   string  `json:"group,omitempty"` // of a refused subscription
	Seconds float64 `json:"seconds"`         // since it began
}

// UnservedKinds returns the kinds of Harm, and then the other ways in which a connected user is not served. The Users of their series are the users who are in that state now.
func UnservedKinds() []string {
	return []string{RequestDeliver, RequestResume, RequestDelay, RequestLate, RequestSubscribe, RequestUnhandled, RequestReconnect, ReportedHandler,
		RequestIsolated, ReportedSubscribe}
}

// OutlastsConnection reports whether unserved users count for some time after a failure, even between two connections.
func (k SeriesKey) OutlastsConnection() bool {
	return slices.Contains([]string{RequestResume, RequestUnhandled, RequestReconnect, ReportedSubscribe, ReportedHandler}, k.Kind) ||
		k.Kind == RequestDelay && k.Reason == DelayRepeated
}

// The reasons of RequestDelay, which say where messages have waited.
const (
	DelayQueue    = "queue"    // on the client's node
	DelayTransit  = "transit"  // before they reached that node
	DelayPaced    = "paced"    // for the budget of broadcast.rate_max
	DelayRepeated = "repeated" // after the node had written them, so that the client returned with the same position
)

// The reasons of RequestReconnect.
const (
	ReconnectWaited    = "connecting" // messages have waited while the client tried to connect
	ReconnectNewClient = "new_client" // a page keeps replacing its client, and each new one skips the messages in between
)

// Online is the number of connected users of one application on a node.
type Online struct {
	Users     int64
	Silent    int64
	Reporting int64
	Measured  int64
	Logins    uint64  // sessions other than polls, since the application last had no users
	Sketch    Numbers // see AddToSketch
}

// UserState says how a connected user fares. A user with several connections has the highest of their states.
type UserState uint8

// The states of a user.
const (
	UserSilent UserState = iota // the client does not answer, so nobody is known to wait for messages
	UserServed
	UserUnserved
)

// SampledUser is one user in a node's sample of its connected users.
type SampledUser struct {
	Hash      uint32 // of the name; the same on all nodes
	State     UserState
	Weight    float64 // the number of users for whom this user stands
	App       string
	Client    string // as in Labels
	Transport string
	Addr      netip.Addr
	Proxy     netip.Addr // the TCP peer, if it has passed on Addr
	Answered  bool       // the client has answered a ping on this connection
}
