package routing

import (
	"maps"
	"slices"
	"time"

	"github.com/pushfleet/pushfleet/pushd/message"
)

// Owners know only the hashes of online users, and a gateway is often its users' owner. So each
// gateway keeps the names of its online users at its backup, the next reachable member. When the
// gateway fails or starts over, the backup reports those users as offline whom no gateway has.

// backups is both sides of that.
type backups struct {
	backup   *peer    // nil if no member has this node's current list
	unbacked []string // users whose state the backup lacks

	copies map[string]*userCopy // by the name of the gateway
}

type userCopy struct {
	epoch   string
	users   map[string]struct{}
	orphans []string // to be checked from checkAt on
	checkAt time.Duration
	asking  int  // users in open requests
	failed  bool // the gateway was unreachable, so its users may have been reported as offline
}

// Modes of a backup record.
const (
	backupChanges = iota // the sender's epoch, then pairs of a user and whether they are online
	backupEnded          // another member has the list now
	backupFailed         // the receiver's epoch; it must announce its users again
)

func (b *backups) init() { b.copies = map[string]*userCopy{} }

func (n *Node) backUp(user string) {
	if n.backup != nil {
		n.unbacked = append(n.unbacked, user)
	}
}

func (n *Node) nextReachable() *peer {
	at := slices.Index(n.sorted, n.self)
	for i := 1; i < len(n.sorted); i++ {
		if p := n.sorted[(at+i)%len(n.sorted)]; n.live.has(p.slot) && p.digest != 0 {
			return p
		}
	}
	return nil
}

// sendBackup brings the backup's copy up to date, as far as the link has room.
func (n *Node) sendBackup() {
	b := &n.backups
	if b.backup == nil && len(n.online)+len(n.turns) == 0 {
		return
	}
	if next := n.nextReachable(); next != b.backup {
		if b.backup != nil {
			n.send(b.backup, writer{kindBackup, backupEnded}, true)
		}
		if b.backup, b.unbacked = next, nil; next != nil {
			b.unbacked = slices.AppendSeq(slices.Collect(maps.Keys(n.online)), maps.Keys(n.turns))
		}
	}
	for len(b.unbacked) > 0 && !b.backup.Link.Full() {
		w := writer{kindBackup, backupChanges}
		w.text(n.self.Epoch)
		for ; len(b.unbacked) > 0 && len(w) < batchBytes; b.unbacked = b.unbacked[1:] {
			_, online := n.online[b.unbacked[0]]
			w.text(b.unbacked[0])
			w.bool(online || n.turns[b.unbacked[0]] != nil)
		}
		n.send(b.backup, w, true)
	}
	if len(b.unbacked) == 0 {
		b.unbacked = nil
	}
}

func (n *Node) onBackup(from *peer, r *reader) {
	c := n.copies[from.Name]
	switch r.uint() {
	case backupChanges:
		if c == nil {
			c = &userCopy{users: map[string]struct{}{}}
			n.copies[from.Name] = c
		}
		for c.epoch = r.text(); r.more(); {
			user := r.text()
			if delete(c.users, user); r.bool() {
				c.users[user] = struct{}{}
			}
		}
	case backupEnded:
		if c != nil {
			c.users = map[string]struct{}{}
		}
	case backupFailed:
		if r.text() == n.self.Epoch {
			n.announceAgain()
		}
	}
}

// orphan schedules a check of all users in a gateway's copy. They get time to reconnect.
func (n *Node) orphan(gateway string) {
	if c := n.copies[gateway]; c != nil && len(c.users) > 0 {
		c.orphans, c.checkAt = slices.AppendSeq(c.orphans, maps.Keys(c.users)), n.host.Now()+reconnectGrace
		c.users = map[string]struct{}{}
	}
}

func (n *Node) checkCopies(now time.Duration) {
	for _, name := range slices.Sorted(maps.Keys(n.copies)) {
		c, p := n.copies[name], n.byName[name]
		var failed Member
		if p == nil || !n.live.has(p.slot) {
			failed = Member{Name: name, Epoch: c.epoch}
			c.failed = true
			n.orphan(name)
		} else if c.failed {
			w := writer{kindBackup, backupFailed}
			w.text(c.epoch)
			n.send(p, w, true)
			c.failed = false
		}
		if len(c.orphans) > 0 && now >= c.checkAt {
			n.checkOrphans(c, failed)
		}
		_, mayReturn := n.absences[name]
		if len(c.users)+len(c.orphans)+c.asking == 0 && !(c.failed && (p != nil || mayReturn)) {
			delete(n.copies, name)
		}
	}
}

func (n *Node) checkOrphans(c *userCopy, failed Member) {
	retry := func(user string) { c.orphans, c.checkAt = append(c.orphans, user), n.host.Now()+turnRetry }
	count := min(len(c.orphans), turnsPerTick)
	var out grouping[string]
	users := c.orphans[:count]
	c.orphans = c.orphans[count:]
	for _, user := range users {
		if _, back := c.users[user]; back {
			continue
		}
		if owner := n.decider(user); owner != nil {
			out.add(owner, user)
		} else {
			retry(user)
		}
	}
	for _, g := range out.groups {
		for users := range slices.Chunk(g.items, turnsPerRecord) {
			c.asking += len(users)
			n.sendTurns(g.peer, failed, users, slices.Repeat([]uint64{turnCheck}, len(users)), func(i int, result message.Outcome, order uint64) {
				switch c.asking--; result {
				case turnSole:
					n.host.Online(users[i], false, order)
				case turnShared:
				default:
					retry(users[i])
				}
			})
		}
	}
}
