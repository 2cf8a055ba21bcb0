package keeperapi

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of a Placement.
const (
	ShardsMax      = 16 // besides the main shard
	RegionsMax     = 16
	PlacedMax      = 64 // prefixes
	PrefixBytesMax = 64
)

// MainShard is what operators call the shard that has all names without a rule. Its name is "" in all data.
const MainShard = "main"

// Placement says which store shard and which region the users and groups with a name prefix belong to.
// A value never changes: With returns a new one. The methods accept nil, which is a fleet with one shard.
type Placement struct {
	Revision uint64 `json:"revision"`
	// Shards and Regions only grow, because an index is part of clients' positions and of partition numbers.
	Shards  []string     `json:"shards,omitempty"`
	Regions []string     `json:"regions,omitempty"`
	Rules   []PrefixRule `json:"rules,omitempty"` // no prefix begins with another
}

// PrefixRule places the names with a prefix.
type PrefixRule struct {
	Prefix string `json:"prefix"`
	Shard  string `json:"shard,omitempty"`  // "" is the main shard
	Region string `json:"region,omitempty"` // of the owners; "" is anywhere
	// Moving is set until the nodes have prepared for the rule, and its shard has the prefix's data.
	Moving bool `json:"moving,omitempty"`
	Since  Time `json:"since_ms"`
	// Copied is the position in the main shard up to which the prefix's messages were copied.
	Copied uint64 `json:"copied,omitempty"`
}

// The actions of a PlacementChange.
const (
	PlaceAddShard = "add_shard"
	PlaceBegin    = "begin"
	PlaceFinish   = "finish"
	PlaceCancel   = "cancel"
)

// PlacementChange is the body of POST /v1/placement.
type PlacementChange struct {
	Action   string `json:"action"`
	Revision uint64 `json:"revision"` // of the placement that the caller has seen
	Prefix   string `json:"prefix,omitempty"`
	Shard    string `json:"shard,omitempty"`
	Region   string `json:"region,omitempty"`
	Copied   uint64 `json:"copied,omitempty"` // for PlaceFinish
}

// PlacementStatus is the response to GET /v1/placement.
type PlacementStatus struct {
	Placement
	Nodes []PlacedNode `json:"nodes"`
	// Behind names the nodes that have not confirmed the revision, including dead ones that the keepers still know.
	Behind []string `json:"behind,omitempty"`
}

// PlacedNode is where a node belongs.
type PlacedNode struct {
	Node     string `json:"node"`
	Region   string `json:"region,omitempty"`
	Shard    string `json:"shard,omitempty"`
	Replicas int    `json:"replicas,omitempty"` // its --inbox; 0 for a gateway
}

// Placement returns the shards and pinned prefixes.
func (c *Client) Placement(ctx context.Context) (*PlacementStatus, error) {
	return read[*PlacementStatus](ctx, c, "/v1/placement", nil)
}

// ChangePlacement adds a shard, or makes one step of the move of a prefix.
func (c *Client) ChangePlacement(ctx context.Context, change PlacementChange) error {
	return c.change(ctx, http.MethodPost, "/v1/placement", change, nil, 0)
}

var shardName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,31}$`)

// CheckShardName returns why a name cannot be that of an added shard, or nil.
func CheckShardName(name string) error {
	if name == MainShard || !shardName.MatchString(name) {
		return fmt.Errorf("%.40q is not a valid name for a new shard: use up to 32 lower-case letters, digits and hyphens; the name %q is reserved", name, MainShard)
	}
	return nil
}

// OrEmpty returns p, or an empty placement for nil.
func (p *Placement) OrEmpty() *Placement {
	if p == nil {
		return &Placement{}
	}
	return p
}

// Rule returns the rule for a user or group, or nil.
func (p *Placement) Rule(name string) *PrefixRule {
	if p != nil {
		for i := range p.Rules {
			if strings.HasPrefix(name, p.Rules[i].Prefix) {
				return &p.Rules[i]
			}
		}
	}
	return nil
}

// Moving returns the rule that is not in force yet, or nil. There is at most one.
func (p *Placement) Moving() *PrefixRule {
	if i := slices.IndexFunc(p.OrEmpty().Rules, func(r PrefixRule) bool { return r.Moving }); i >= 0 {
		return &p.Rules[i]
	}
	return nil
}

// Extends reports whether p has all that is final in old. Otherwise a node that followed p would look
// for messages in the wrong shard.
func (p *Placement) Extends(old *Placement) bool {
	p, old = p.OrEmpty(), old.OrEmpty()
	begins := func(all, first []string) bool { return len(all) >= len(first) && slices.Equal(all[:len(first)], first) }
	return begins(p.Shards, old.Shards) && begins(p.Regions, old.Regions) &&
		!slices.ContainsFunc(old.Rules, func(r PrefixRule) bool { return !r.Moving && !slices.Contains(p.Rules, r) })
}

// With returns the placement after a change at a time.
func (p *Placement) With(c *PlacementChange, at Time) (*Placement, *Error) {
	p = p.OrEmpty()
	if c.Revision != p.Revision {
		return nil, placementError(CodeRevision, "the placement was changed by another request: check it with pushctl shards, and try again")
	}
	next := &Placement{p.Revision + 1, slices.Clone(p.Shards), slices.Clone(p.Regions), slices.Clone(p.Rules)}
	switch moving := next.Moving(); {
	case c.Action == PlaceAddShard:
		return next, next.addShard(c.Shard)
	case c.Action == PlaceBegin:
		return next, next.begin(PrefixRule{Prefix: c.Prefix, Shard: c.Shard, Region: c.Region, Moving: true, Since: at})
	case c.Action != PlaceFinish && c.Action != PlaceCancel:
		return nil, placementError(CodeMalformed, "unknown action %.40q: use add_shard, begin, finish or cancel", c.Action)
	case moving == nil || moving.Prefix != c.Prefix:
		return nil, placementError(CodeNotFound, "the prefix %.70q is not being moved, and a finished move cannot be undone: see pushctl shards", c.Prefix)
	case c.Action == PlaceFinish:
		moving.Moving, moving.Copied, moving.Since = false, c.Copied, at
	default:
		next.Rules = slices.DeleteFunc(next.Rules, func(r PrefixRule) bool { return r.Moving })
	}
	return next, nil
}

func (p *Placement) addShard(name string) *Error {
	switch err := CheckShardName(name); {
	case err != nil:
		return placementError(CodeSyntax, "%s", err)
	case slices.Contains(p.Shards, name):
		return placementError(CodeExists, "the shard %s already exists: choose another name", name)
	case len(p.Shards) >= ShardsMax:
		return placementError(CodeTooMany, "a fleet can have at most %d shards besides the main shard: use an existing shard", ShardsMax)
	}
	p.Shards = append(p.Shards, name)
	return nil
}

func (p *Placement) begin(r PrefixRule) *Error {
	overlaps := slices.IndexFunc(p.Rules, func(o PrefixRule) bool {
		return strings.HasPrefix(o.Prefix, r.Prefix) || strings.HasPrefix(r.Prefix, o.Prefix)
	})
	newRegion := r.Region != "" && !slices.Contains(p.Regions, r.Region)
	switch {
	case r.Prefix == "" || len(r.Prefix) > PrefixBytesMax || !utf8.ValidString(r.Prefix) || strings.ContainsFunc(r.Prefix, unicode.IsControl):
		return placementError(CodeSyntax, "%.70q is not a valid prefix: use 1 to %d bytes of text, such as shop:", r.Prefix, PrefixBytesMax)
	case r.Shard == "" && r.Region == "":
		return placementError(CodeMalformed, "all names are in the main shard by default: specify a different shard or a region")
	case r.Shard != "" && !slices.Contains(p.Shards, r.Shard):
		return placementError(CodeNotFound, "there is no shard %.40q: check the name with pushctl shards, or add it with pushctl shards add", r.Shard)
	case p.Moving() != nil:
		return placementError(CodeExists, "the prefix %q is being moved: finish or cancel that move first", p.Moving().Prefix)
	case overlaps >= 0:
		return placementError(CodeExists, "the prefix %q is already assigned and cannot be reassigned: choose a prefix that does not overlap it", p.Rules[overlaps].Prefix)
	case len(p.Rules) >= PlacedMax:
		return placementError(CodeTooMany, "a fleet can have at most %d assigned prefixes: put new names under an existing prefix", PlacedMax)
	case newRegion && len(p.Regions) >= RegionsMax:
		return placementError(CodeTooMany, "prefixes can be pinned to at most %d regions: use an existing region", RegionsMax)
	}
	if p.Rules = append(p.Rules, r); newRegion {
		p.Regions = append(p.Regions, r.Region)
	}
	return nil
}

func placementError(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// StoreRole is a node's part in its shard; see the fields of Peer with the same names.
type StoreRole struct {
	Inbox  int    `json:"inbox,omitempty"`
	Copies string `json:"copies,omitempty"`
	Brings bool   `json:"brings,omitempty"`
}

// SeenFrom returns the peer as the nodes of a shard see it: a store node of another shard looks like a
// gateway. Keepers pass peers on as the main shard sees them.
func (p Peer) SeenFrom(shard string) Peer {
	role := p.Aside
	if role == (StoreRole{}) {
		role = StoreRole{p.Inbox, p.Copies, p.Brings}
	}
	if p.Aside = (StoreRole{}); p.Shard != shard {
		p.Aside, role = role, StoreRole{}
	}
	p.Inbox, p.Copies, p.Brings = role.Inbox, role.Copies, role.Brings
	return p
}

// AllSeenFrom applies Peer.SeenFrom to a copy of a list.
func AllSeenFrom(peers []Peer, shard string) []Peer {
	peers = slices.Clone(peers)
	for i := range peers {
		peers[i] = peers[i].SeenFrom(shard)
	}
	return peers
}
