package outcome

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
	"net/netip"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/meter/service"
)

// Client identifies a client across its connections. User is empty if it is not known.
type Client struct {
	Addr   netip.Addr
	User   string
	Origin string // of its web page, if that is the cause of a refusal; not part of the identity
	Detail string // see pushdapi.Outcome.Detail; not part of the identity
	// Anonymous is set if User only tells the sessions of one node apart.
	Anonymous bool
	Polls     bool // its sessions end with each response

	// These describe the client in pushdapi.Series.Victims, and are not part of the identity.
	Program   string // its name and version
	Transport push.Proto
}

// source tells an operator where a refused request came from.
func (c Client) source() string {
	if c.Origin != "" {
		return fmt.Sprintf("%.100q", c.Origin)
	}
	if !c.Addr.IsValid() {
		return ""
	}
	return c.Addr.Unmap().String()
}

func (c Client) bit() uint16 { return uint16(c.hash() >> 16) }

// FleetHash is the same for a named user at all addresses, on all nodes, and in the census.
func (c Client) FleetHash() uint32 {
	if c.User != "" && !c.Anonymous {
		return service.Hash(c.User)
	}
	return c.hash()
}

func (c Client) hash() uint32 {
	addr := c.Addr.As16()
	sum := sha256.Sum256(append(addr[:], c.User...))
	return binary.BigEndian.Uint32(sum[:])
}

const setBits = 1 << 16

// clientSet has one bit for each hash of a client. Its 8 KiB count up to about 700,000 clients.
type clientSet [setBits / 64]uint64

func (s *clientSet) add(bit uint16) { s[bit/64] |= 1 << (bit % 64) }

// unionSize estimates the number of different clients by linear counting. A nil set is empty.
func unionSize(sets ...*clientSet) int64 {
	unset := setBits
	for i := range setBits / 64 {
		var word uint64
		for _, s := range sets {
			if s != nil {
				word |= s[i]
			}
		}
		unset -= bits.OnesCount64(word)
	}
	return int64(math.Round(setBits * math.Log(setBits/float64(max(unset, 1)))))
}

// Conns estimates how many different connections of a loop were added in this period and the one before.
// The zero value is ready. It is not safe for concurrent use.
type Conns struct{ previous, current clientSet }

// Add notes a connection; generation is any value that differs between the connections of a slot. It does not allocate.
func (c *Conns) Add(slot uint32, generation uint16) {
	const golden = 0x9e3779b97f4a7c15
	hash := (uint64(slot)<<16 | uint64(generation)) * golden
	c.current.add(uint16((hash ^ hash>>32) * golden >> 48))
}

// Rotate begins a new period.
func (c *Conns) Rotate() { c.previous, c.current = c.current, clientSet{} }

// Count returns the estimate.
func (c *Conns) Count() int64 { return unionSize(&c.previous, &c.current) }
