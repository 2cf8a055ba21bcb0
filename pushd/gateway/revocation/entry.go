package revocation

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/store"
)

// The reasons for which an entry refuses a login.
var (
	ErrBarred     = errors.New("this user is temporarily banned; try again later")
	ErrLoginEnded = errors.New("the back end has ended the login of this token (sid); log in again")
	ErrRevoked    = errors.New("the back end has revoked this user's earlier tokens, and all tokens without iat: connect with a new token")
)

// Entry is the latest thing that a back end has said about one subject of one user. All times are in µs since 1970.
type Entry struct {
	User string
	// Subject is a group, or "" for a ban. The other subjects begin with a zero byte, which no group does.
	Subject string
	Effect  Effect
	quota   uint16 // in Record.quotas; an application can be declared while the entry exists
	// Stamp is when the entry was made. Of two entries about one subject the later wins, and a revocation applies to
	// the tokens that were issued before it.
	Stamp int64
	// Until ends the part of an entry that ignores the age of tokens, such as the time of a ban. It may be 0.
	Until int64
}

// Effect says what an entry does. Of two entries with the same stamp, the greater effect wins. The values are stored.
type Effect uint8

// The effects.
const (
	Added   Effect = 1 // the user's connections join the group until Entry.Until
	Lifted  Effect = 2 // like Added, but the entry is kept for as long as the revocation that it replaces
	Revoked Effect = 3
)

// Kind classifies the subject of an entry.
type Kind uint8

// The kinds.
const (
	KindGroup Kind = iota
	KindBan
	KindLogin
	KindTokens
	KindErasure
	KindUnfollow
	KindDeletion // of messages
	KindNote     // of a sweep; see deletion.Notes
	kindUnknown  // of a later release
)

const (
	loginPrefix    = "\x00login "
	tokensSubject  = "\x00tokens"
	erasureSubject = "\x00erased"
	// erasedPrefixSubject is that of an erasure whose Entry.User is a prefix of names.
	erasedPrefixSubject = erasureSubject + " prefix"
	unfollowPrefix      = "\x00unfollow "
)

// Ban returns the entry that bans a user.
func Ban(user string) Entry { return Entry{User: user, Effect: Revoked} }

// Logout returns the entry that ends one login of a user.
func Logout(user string, login push.Login) Entry {
	return Entry{User: user, Subject: loginPrefix + strconv.FormatUint(uint64(login), 16), Effect: Revoked}
}

// Tokens returns the entry that refuses all earlier tokens of a user.
func Tokens(user string) Entry { return Entry{User: user, Subject: tokensSubject, Effect: Revoked} }

// Removal returns the entry that takes a user out of a group.
func Removal(user, group string) Entry { return Entry{User: user, Subject: group, Effect: Revoked} }

// Addition returns the entry that adds a user's connections to a group, and lifts a removal.
func Addition(user, group string) Entry { return Entry{User: user, Subject: group, Effect: Added} }

// Unfollow returns the entry that keeps a restore from bringing back a follow.
func Unfollow(user, group string) Entry {
	return Entry{User: user, Subject: unfollowPrefix + group, Effect: Revoked}
}

// formerRemoval returns the entry that keeps the time of a removal which has been lifted. It is stored and erased like
// the end of a follow, of a group that cannot exist.
func formerRemoval(user, group string) Entry { return Unfollow(user, "\x00"+group) }

// formerGroup returns the group of a formerRemoval, and false for any other entry.
func (e *Entry) formerGroup() (string, bool) {
	return strings.CutPrefix(e.Subject, unfollowPrefix+"\x00")
}

// Erasure returns the entry for an erased user. It has only hashes of the name, and replaces the user's earlier entries
// except for a ban, and the logouts whose time has not ended.
func Erasure(user string) Entry {
	return Entry{User: hashedName(user), Subject: erasureSubject, Effect: Revoked}
}

// ErasureOfPrefix is Erasure for all users whose names have a prefix.
func ErasureOfPrefix(prefix string) Entry {
	return Entry{User: prefix, Subject: erasedPrefixSubject, Effect: Revoked}
}

// hashedName begins with the user's bucket, so that an erasure lies beside the entries that it replaces.
func hashedName(user string) string {
	sum := sha256.Sum256([]byte(user))
	return fmt.Sprintf("%016x%x", bucketOf(user), sum[:16])
}

func bucketOf(user string) uint64 { return store.Hash([]byte(user)) }

func (e *Entry) bucket() uint64 {
	if e.Subject != erasureSubject {
		return bucketOf(e.User)
	}
	bucket, _ := strconv.ParseUint(e.User[:min(16, len(e.User))], 16, 64) // a malformed name matches no user
	return bucket
}

// Lift returns the entry that undoes e.
func (e Entry) Lift() Entry { return Entry{User: e.User, Subject: e.Subject, Effect: Lifted} }

// Kind classifies the entry.
func (e Entry) Kind() Kind {
	switch s := e.Subject; {
	case s == "":
		return KindBan
	case s[0] != 0:
		return KindGroup
	case strings.HasPrefix(s, loginPrefix):
		return KindLogin
	case s == tokensSubject:
		return KindTokens
	case s == erasureSubject || s == erasedPrefixSubject:
		return KindErasure
	case strings.HasPrefix(s, unfollowPrefix):
		return KindUnfollow
	case strings.HasPrefix(s, deletionPrefix):
		return KindDeletion
	case strings.HasPrefix(s, notePrefix):
		return KindNote
	}
	return kindUnknown
}

// Lasts reports whether Until is still ahead.
func (e Entry) Lasts() bool { return e.Until != 0 && time.Now().UnixMicro() < e.Until }

// Left returns the time that remains until Until.
func (e Entry) Left() time.Duration { return max(0, time.Until(time.UnixMicro(e.Until))) }

// Adds reports whether the entry makes the user's connections join a group now.
func (e Entry) Adds() bool { return e.Effect != Revoked && e.Kind() == KindGroup && e.Lasts() }

// Refuses returns why the entry does not let a token of its user log in, or nil. issued is 0 for a token without iat,
// which counts as older than the entry. A ban is the exception, because it would otherwise outlast its time.
func (e Entry) Refuses(login push.Login, issued int64) error {
	if e.Effect != Revoked {
		return nil
	}
	older := issued < e.Stamp
	switch kind := e.Kind(); {
	case kind == KindBan && e.Lasts():
		return ErrBarred
	case kind == KindLogin && login != 0 && e.Subject == Logout(e.User, login).Subject && (older || e.Lasts()):
		return ErrLoginEnded
	case older && (kind == KindBan && issued != 0 || kind == KindTokens || kind == KindErasure):
		return ErrRevoked
	}
	return nil
}

// replaces orders all entries about one subject, so that every node chooses the same.
func (e *Entry) replaces(old *Entry) bool {
	return cmp.Or(cmp.Compare(e.Stamp, old.Stamp), cmp.Compare(e.Effect, old.Effect), cmp.Compare(e.Until, old.Until)) > 0
}

// erasedBy reports whether an erasure of the entry's user replaces the entry.
func (e *Entry) erasedBy(erasure *Entry) bool {
	switch e.Kind() {
	case KindBan: // it may have replaced a longer ban, which a node that has missed that call would bring back
		return false
	case KindLogin:
		return e.Stamp <= erasure.Stamp && e.Until <= erasure.Stamp
	case KindGroup, KindTokens, KindUnfollow:
		return e.Stamp <= erasure.Stamp
	case KindDeletion, KindNote:
		return e.Stamp <= erasure.Stamp && e.isOfUsersMessages()
	}
	return false
}
