package service

import (
	"cmp"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
)

// sampleMax is the number of an application's connections up to which a Census is exact.
const sampleMax = 1024

// Census counts the different users of each application among a node's connections. It keeps all connections of a
// sample of the users, so it needs no memory for each connection. Times are ms of the node's clock. The zero value is
// ready, and safe for concurrent use.
type Census struct {
	mu   sync.Mutex
	apps map[uint8]*population

	neverAnswered atomic.Int32 // sampled WebSockets that are silent

	logins [math.MaxUint8 + 1]atomic.Uint64 // by application
}

type population struct {
	conns  int64
	limit  uint32                  // the highest hash in the sample
	sample map[uint64]Member       // by connection
	paused map[uint32]pausedMember // the sampled users who are between two polls, by hash
}

// Member describes a connection to a Census.
type Member struct {
	User      uint32 // the result of Hash
	Transport push.Proto
	Reports   bool // the client reports its failures
	Receipts  bool // the client says when its application has handled messages
	Anonymous bool // each of its sessions has another User
	state     pushdapi.UserState
	Client    string
	Addr      netip.Addr
	proxy     netip.Addr
	answered  bool
}

type pausedMember struct {
	Member
	until uint32
}

// Enter counts a served connection, which has an ID that is unique on the node. It reports whether the connection is in
// the sample.
func (c *Census) Enter(app uint8, conn uint64, m Member) (sampled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.apps == nil {
		c.apps = map[uint8]*population{}
	}
	if c.apps[app] == nil {
		c.apps[app] = &population{limit: math.MaxUint32, sample: map[uint64]Member{}, paused: map[uint32]pausedMember{}}
	}
	p := c.apps[app]
	p.conns++
	if m.Transport != push.ProtoPoll {
		c.logins[app].Add(1)
	}
	if len(p.sample)+len(p.paused) < sampleMax/8 { // most users have left since the limit was lowered
		p.limit = p.limit<<1 | 1
	}
	if m.User > p.limit {
		return false
	}
	m.state = pushdapi.UserServed
	p.sample[conn] = m
	delete(p.paused, m.User)
	if len(p.sample)+len(p.paused) > sampleMax {
		p.limit >>= 1
		maps.DeleteFunc(p.sample, func(_ uint64, m Member) bool { return m.User > p.limit })
		maps.DeleteFunc(p.paused, func(user uint32, _ pausedMember) bool { return user > p.limit })
	}
	return m.User <= p.limit
}

// Logins returns how many connections other than polls have entered. It does not fall when all users leave.
func (c *Census) Logins(app uint8) uint64 { return c.logins[app].Load() }

// SetState records the state of a connection that has entered.
func (c *Census) SetState(app uint8, conn uint64, state pushdapi.UserState) {
	c.update(app, conn, func(m Member) Member {
		m.state = state
		return m
	})
}

// SetProxy records the TCP peer that has passed on the address of a connection.
func (c *Census) SetProxy(app uint8, conn uint64, proxy netip.Addr) {
	c.update(app, conn, func(m Member) Member {
		m.proxy = proxy
		return m
	})
}

// SetAnswered records that a client has answered a ping.
func (c *Census) SetAnswered(app uint8, conn uint64) {
	c.update(app, conn, func(m Member) Member {
		m.answered = true
		return m
	})
}

// NeedsEarlyPings reports whether several clients have fallen silent before their first ping, as of the last Count. Only
// an earlier ping then tells an app that is used briefly from one that never reads.
func (c *Census) NeedsEarlyPings() bool { return c.neverAnswered.Load() >= 3 }

func (c *Census) update(app uint8, conn uint64, change func(Member) Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	sample := c.apps[app].sample
	if m, sampled := sample[conn]; sampled {
		sample[conn] = change(m)
	}
}

// Leave undoes Enter.
func (c *Census) Leave(app uint8, conn uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.apps[app].remove(conn)
}

// Pause is Leave for a client that will poll again. A named user counts until the given time.
func (c *Census) Pause(app uint8, conn uint64, until uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.apps[app]
	if m, sampled := p.sample[conn]; sampled && !m.Anonymous {
		p.paused[m.User] = pausedMember{m, until}
	}
	p.remove(conn)
}

// Refuse ends the pause of a user whose next poll was refused.
func (c *Census) Refuse(user uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.apps {
		delete(p.paused, user)
	}
}

func (p *population) remove(conn uint64) {
	p.conns--
	delete(p.sample, conn)
}

// Count is the result of a Census for one application.
type Count struct {
	pushdapi.Online
	Sampled []pushdapi.SampledUser // without the name of the application
}

// Connected returns a sketch of an application's users without those who are known to have left. A full sketch stands
// for more users than it lists, so it stays whole until all of them have left.
func (c Count) Connected(sketch pushdapi.Numbers) pushdapi.Numbers {
	rest := slices.DeleteFunc(slices.Clone(sketch), func(user uint32) bool {
		i, found := slices.BinarySearchFunc(c.Sampled, user, func(u pushdapi.SampledUser, user uint32) int { return cmp.Compare(u.Hash, user) })
		return !found && (i < len(c.Sampled) || c.Users == int64(len(c.Sampled)))
	})
	if len(rest) > 0 && pushdapi.SketchCount(sketch) > float64(len(sketch)) {
		return sketch
	}
	return rest
}

// Answering returns a sketch of the users who are not silent.
func (c Count) Answering() (sketch pushdapi.Numbers) {
	for _, u := range c.Sampled {
		if u.State != pushdapi.UserSilent {
			sketch = pushdapi.AddToSketch(sketch, u.Hash)
		}
	}
	return sketch
}

// Count returns the users of each application that has any.
func (c *Census) Count(now uint32) map[uint8]Count {
	all := map[uint8]Count{}
	var neverAnswered int32
	for app := range math.MaxUint8 + 1 {
		members, weight, online := c.read(uint8(app), now)
		for _, m := range members {
			if m.Transport == push.ProtoWS && m.state == pushdapi.UserSilent && !m.answered {
				neverAnswered++
			}
		}
		if len(members) > 0 || online.Users > 0 {
			all[uint8(app)] = countMembers(members, weight, online)
		}
	}
	c.neverAnswered.Store(neverAnswered)
	return all
}

// read copies the sample of an application, so that the loops need not wait while it is counted. online takes each
// connection for a user.
func (c *Census) read(app uint8, now uint32) (members []Member, weight float64, online pushdapi.Online) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.apps[app]
	if p == nil {
		return nil, 0, online
	}
	maps.DeleteFunc(p.paused, func(_ uint32, m pausedMember) bool { return int32(now-m.until) >= 0 })
	members = slices.AppendSeq(make([]Member, 0, len(p.sample)+len(p.paused)), maps.Values(p.sample))
	for _, m := range p.paused {
		members = append(members, m.Member)
	}
	if p.conns == 0 && len(members) == 0 {
		delete(c.apps, app)
	}
	weight = math.MaxUint32 / float64(max(1, p.limit))
	if len(p.sample) > len(p.paused) { // the open connections then tell the sampling rate more exactly
		weight = float64(p.conns) / float64(len(p.sample))
	}
	return members, weight, pushdapi.Online{Users: p.conns}
}

func countMembers(members []Member, weight float64, online pushdapi.Online) Count {
	slices.SortFunc(members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(b.state, a.state)) })
	members = slices.CompactFunc(members, func(a, b Member) bool { return a.User == b.User })
	count := Count{online, make([]pushdapi.SampledUser, len(members))}
	var silent, reporting, measured float64
	for i, m := range members {
		count.Sampled[i] = pushdapi.SampledUser{Hash: m.User, State: m.state, Weight: weight, Client: m.Client, Transport: m.Transport.String(), Addr: m.Addr,
			Proxy: m.proxy, Answered: m.answered}
		count.Sketch = pushdapi.AddToSketch(count.Sketch, m.User)
		if m.state == pushdapi.UserSilent {
			silent += weight
		}
		if m.Reports {
			reporting += weight
		}
		if m.Receipts {
			measured += weight
		}
	}
	count.Silent = int64(math.Round(silent))
	count.Reporting = int64(math.Round(reporting))
	count.Measured = int64(math.Round(measured))
	if len(members) > 0 {
		count.Users = int64(math.Round(weight * float64(len(members))))
	}
	return count
}

// Hash returns a user's hash, which is the same on all nodes. It is FNV-1a with a final mix, because an
// upgrade computes it for every connection.
func Hash(user string) uint32 {
	h := uint64(14695981039346656037)
	for i := range len(user) {
		h = (h ^ uint64(user[i])) * 1099511628211
	}
	return uint32((h ^ h>>32) * 0x9e3779b97f4a7c15 >> 32)
}
