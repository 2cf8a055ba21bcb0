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
	*peers
	online *onlineUsers

	backup      *peer    // nil if no member has this node's current list
	unbacked    []string // users whose state the backup lacks
	unconfirmed bool     // changes were sent after the request with lastAsked
	lastAsked   uint64   // serial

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

// returnMax is how long a gateway that was removed is expected back.
const returnMax = 24 * time.Hour

// Modes of a backup record.
const (
	backupChanges = iota // the sender's epoch, then pairs of a user and whether they are online
	backupEnded          // another member has the list now
	backupFailed         // the receiver's epoch; it must announce its users again
)

// restartAt is called when a member forgets what this node has sent.
func (bk *backups) restartAt(p *peer) {
	if p == bk.backup {
		bk.backup, bk.unbacked = nil, nil
	}
}

// sendBackup brings the backup's copy up to date, as far as the link has room.
func (bk *backups) sendBackup() {
	changed := bk.online.takeChanged()
	if bk.backup != nil {
		bk.unbacked = append(bk.unbacked, changed...)
	}
	if bk.backup == nil && bk.online.empty() {
		return
	}
	if next := bk.nextLive(func(p *peer) bool { return p.digest != 0 }); next != bk.backup {
		if bk.backup != nil {
			bk.send(bk.backup, writer{kindBackup, backupEnded}, true)
		}
		if bk.backup, bk.unbacked = next, nil; next != nil {
			bk.unbacked = bk.online.users()
		}
	}
	for len(bk.unbacked) > 0 && !bk.backup.Link.Full() {
		w := writer{kindBackup, backupChanges}
		w.text(bk.self.Epoch)
		for ; len(bk.unbacked) > 0 && len(w) < batchBytes; bk.unbacked = bk.unbacked[1:] {
			w.text(bk.unbacked[0])
			w.bool(bk.online.includes(bk.unbacked[0]))
		}
		bk.send(bk.backup, w, true)
		bk.unconfirmed = true
	}
	if len(bk.unbacked) == 0 {
		bk.unbacked = nil
	}
}

func (bk *backups) backUp() (done func() bool) {
	bk.sendBackup()
	p := bk.backup
	if p != nil && bk.unconfirmed {
		bk.lastAsked, bk.unconfirmed = bk.online.gateway.askToConfirm(p), false
	}
	serial := bk.lastAsked
	return func() bool { return p == nil || p != bk.backup || p.confirmed >= serial || p.state.Unresponsive() }
}

func (bk *backups) onBackup(from *peer, r *reader) {
	c := bk.copies[from.Name]
	switch r.Uint() {
	case backupChanges:
		if c == nil {
			c = &userCopy{users: map[string]struct{}{}}
			bk.copies[from.Name] = c
		}
		for c.epoch = r.Text(); r.More(); {
			user := r.Text()
			if delete(c.users, user); r.Bool() {
				c.users[user] = struct{}{}
			}
		}
	case backupEnded:
		if c != nil {
			c.users = map[string]struct{}{}
		}
	case backupFailed:
		if r.Text() == bk.self.Epoch {
			bk.online.announceAgain()
		}
	}
}

// orphan schedules a check of all users in a gateway's copy. They get time to reconnect.
func (bk *backups) orphan(gateway string) {
	if c := bk.copies[gateway]; c != nil && len(c.users) > 0 {
		c.orphans, c.checkAt = slices.AppendSeq(c.orphans, maps.Keys(c.users)), bk.host.Now()+reconnectGrace
		c.users = map[string]struct{}{}
	}
}

func (bk *backups) checkCopies(now time.Duration) {
	for _, name := range slices.Sorted(maps.Keys(bk.copies)) {
		c, p := bk.copies[name], bk.byName[name]
		var failed Member
		if p == nil || !bk.live.has(p.slot) {
			failed = Member{Name: name, Epoch: c.epoch}
			c.failed = true
			bk.orphan(name)
		} else if c.failed {
			w := writer{kindBackup, backupFailed}
			w.text(c.epoch)
			bk.send(p, w, true)
			c.failed = false
		}
		if len(c.orphans) > 0 && now >= c.checkAt {
			bk.checkOrphans(c, failed)
		}
		mayReturn := now-c.checkAt < returnMax
		if len(c.users)+len(c.orphans)+c.asking == 0 && !(c.failed && (p != nil || mayReturn)) {
			delete(bk.copies, name)
		}
	}
}

func (bk *backups) checkOrphans(c *userCopy, failed Member) {
	retry := func(user string) { c.orphans, c.checkAt = append(c.orphans, user), bk.host.Now()+turnRetry }
	count := min(len(c.orphans), turnsPerTick)
	var out grouping[string]
	users := c.orphans[:count]
	c.orphans = c.orphans[count:]
	for _, user := range users {
		if _, back := c.users[user]; back {
			continue
		}
		if owner := bk.online.decider(user); owner != nil {
			out.add(owner, user)
		} else {
			retry(user)
		}
	}
	for _, g := range out.groups {
		for users := range slices.Chunk(g.items, turnsPerRecord) {
			c.asking += len(users)
			bk.online.sendTurns(g.peer, failed, users, slices.Repeat([]uint64{turnCheck}, len(users)), func(i int, result message.Outcome, order uint64) {
				switch c.asking--; result {
				case turnSole:
					bk.host.Online(users[i], false, order)
				case turnShared:
				default:
					retry(users[i])
				}
			})
		}
	}
}
