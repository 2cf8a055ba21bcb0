package shards

import (
	"slices"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/pushd/store"
	"github.com/pushfleet/pushfleet/pushd/store/feed"
	"github.com/pushfleet/pushfleet/pushd/store/manager"
)

// shard is the node's access to one replica set.
type shard struct {
	*manager.Manager
	name      string          // "" for the main shard
	receivers *feed.Receivers // nil on the shard's own nodes
}

// Layout implements store.Layout for one placement.
type Layout struct {
	placement *keeperapi.Placement
	shards    []*shard
	moved     []moved // the rules in force that name an added shard
	moving    string  // the prefix whose data is being copied, or ""
}

type moved struct {
	prefix string
	to     store.Shard
	copied uint64 // see keeperapi.PrefixRule
}

func newLayout(p *keeperapi.Placement, shards []*shard) *Layout {
	l := &Layout{placement: p.OrEmpty(), shards: shards}
	for _, r := range l.placement.Rules {
		switch to, known := l.Find(r.Shard); {
		case !known || to == 0:
		case r.Moving:
			l.moving = r.Prefix
		default:
			l.moved = append(l.moved, moved{r.Prefix, to, r.Copied})
		}
	}
	return l
}

// Placement returns the placement that the layout was made from.
func (l *Layout) Placement() *keeperapi.Placement { return l.placement }

// Len is the number of shards.
func (l *Layout) Len() int { return len(l.shards) }

// Name returns a shard's name for operators.
func (l *Layout) Name(s store.Shard) string {
	if s == 0 {
		return keeperapi.MainShard
	}
	return l.shards[s].name
}

// Find returns the shard with a name. The main shard is "" or "main".
func (l *Layout) Find(name string) (s store.Shard, known bool) {
	i := slices.IndexFunc(l.shards, func(s *shard) bool { return s.name == name })
	return store.Shard(max(0, i)), i >= 0 || name == keeperapi.MainShard
}

// Manager returns the life cycle of a shard.
func (l *Layout) Manager(s store.Shard) *manager.Manager { return l.shards[s].Manager }

// ShardOf implements store.Layout. It also takes the names of store.GroupsOf.
func (l *Layout) ShardOf(name string) store.Shard { return rule(l, store.UserOf(name)).to }

// rule returns the zero value for a name of the main shard.
func rule[T string | []byte](l *Layout, name T) moved {
	for _, m := range l.moved {
		if hasPrefix(name, m.prefix) {
			return m
		}
	}
	return moved{}
}

func hasPrefix[T string | []byte](name T, prefix string) bool {
	return len(name) >= len(prefix) && string(name[:len(prefix)]) == prefix
}

func (l *Layout) of(name string) *shard { return l.shards[l.ShardOf(name)] }

// holds reports whether a name's data must not change, because it is being copied.
func (l *Layout) holds(name string) bool { return l.moving != "" && strings.HasPrefix(name, l.moving) }

// Reader implements store.Layout.
func (l *Layout) Reader(s store.Shard) store.Reader { return l.shards[s].Manager }

// Add implements store.Layout.
func (l *Layout) Add(group bool, name string) { l.of(name).receivers.Add(group, name) }

// Remove implements store.Layout.
func (l *Layout) Remove(group bool, name string) { l.of(name).receivers.Remove(group, name) }

// Moves implements store.Layout.
func (l *Layout) Moves() int { return len(l.moved) }

// Counts implements store.Layout.
func (l *Layout) Counts() bool { return len(l.shards) > 1 || l.shards[0].receivers != nil }

// split sorts names by their shards.
func (l *Layout) split(names []string) (byShard [store.ShardCount][]string) {
	for _, name := range names {
		s := l.ShardOf(name)
		byShard[s] = append(byShard[s], name)
	}
	return byShard
}
