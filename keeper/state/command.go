package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
)

// Version is the newest version of commands and snapshots that this build reads. A leader writes no command that one
// of the members cannot read. So releases mix during an upgrade, and can be rolled back until something new is used.
const Version = 10

// VersionBase is the version of each command that uses nothing newer. Every supported release reads it. A log can
// still have commands of all earlier versions.
const VersionBase = 9

// FirstRelease returns the first release that reads a version, from 1 to Version.
func FirstRelease(version int) string {
	return [Version]string{"0.1.0", "0.2.0", "0.2.0", "0.2.0", "0.3.0", "0.4.0", "0.6.0", "0.7.0", "0.9.0", "0.10.0"}[version-1]
}

// versionLists is the one from which on knobs take lists.
const versionLists = 4

// versionCompound is the version of lasting changes, of compound rollouts, of tokens in a transaction, and of the age of
// a token's events.
const versionCompound = 10

// CommandBytesMax bounds one encoded command.
const CommandBytesMax = 4 << 20

// Op says what a command does, and so the type of its body.
type Op string

// The operations.
const (
	OpTxn            Op = "txn"
	OpRollback       Op = "rollback"
	OpFreeze         Op = "freeze"
	OpRolloutStart   Op = "rollout_start"
	OpRolloutAdvance Op = "rollout_advance"
	OpRolloutAbort   Op = "rollout_abort"
	OpRolloutBreak   Op = "rollout_break" // a guard broke
	OpExpire         Op = "expire"        // no body: everything whose time is over at At
	OpJoin           Op = "join"
	OpReport         Op = "report"
	OpLeave          Op = "leave"
	OpToken          Op = "token"
	OpLimits         Op = "limits"
	OpRestore        Op = "restore" // since version 2
	OpUsed           Op = "used"    // since version 3

	// Since version 5: the fleet's Trust.
	OpFound     Op = "found"
	OpInvite    Op = "invite"
	OpEnroll    Op = "enroll"
	OpInstalled Op = "installed"
	OpRemove    Op = "remove"
	OpRotate    Op = "rotate"

	OpDocument Op = "document" // since version 5

	OpPlace Op = "place" // since version 5

	OpRevoke    Op = "revoke"    // since version 6
	OpReaddress Op = "readdress" // since version 6

	OpPromote Op = "promote" // since version 7

	OpAdmit  Op = "admit"  // since version 8
	OpRetire Op = "retire" // since version 8
)

// judge checks a command and returns how to carry it out.
type judge func(*State, *command) (commit, *keeperapi.Error)

// judges are those of the operations; the last argument of each is the body.
var judges = map[Op]judge{
	OpTxn:            with((*State).judgeTxn),
	OpRollback:       with((*State).judgeRollback),
	OpFreeze:         with((*State).judgeFreeze),
	OpRolloutStart:   with((*State).judgeStart),
	OpRolloutAdvance: with((*State).judgeAdvance),
	OpRolloutAbort:   with(judgeEnd(keeperapi.PhaseAborted)),
	OpRolloutBreak:   with(judgeEnd(keeperapi.PhaseBroke)),
	OpExpire:         func(s *State, _ *command) (commit, *keeperapi.Error) { return s.expire, nil },
	OpJoin:           with((*State).judgeJoin),
	OpReport:         with((*State).judgeReport),
	OpLeave:          with((*State).judgeLeave),
	OpToken:          with((*State).judgeToken),
	OpLimits:         with((*State).judgeLimits),
	OpRestore:        with((*State).judgeBackup),
	OpUsed:           with((*State).judgeUsed),
	OpFound:          with((*State).judgeFounding),
	OpInvite:         with((*State).judgeInvitation),
	OpEnroll:         with((*State).judgeEnrollment),
	OpInstalled:      with((*State).judgeInstalled),
	OpRemove:         with((*State).judgeRemoval),
	OpRotate:         with((*State).judgeRotation),
	OpDocument:       with((*State).judgeDocument),
	OpPlace:          with((*State).judgePlacement),
	OpRevoke:         with((*State).judgeRevocation),
	OpReaddress:      with((*State).judgeReaddress),
	OpPromote:        with((*State).judgePromotion),
	OpAdmit:          with((*State).judgeAdmission),
	OpRetire:         with((*State).judgeRetirement),
}

// with reads the body first.
func with[T any](judge func(*State, *command, *T) (commit, *keeperapi.Error)) judge {
	return func(s *State, c *command) (commit, *keeperapi.Error) {
		b := new(T)
		if err := strict(c.Body, b); err != nil {
			return nil, refuse(keeperapi.CodeMalformed, "cannot parse the body of the %s command: %s; check the fields", c.Op, shortened(err.Error()))
		}
		return judge(s, c, b)
	}
}

// Command is what is replicated. At is stamped by the leader; Who, Why and
// From are for history and audit. ID makes a retry harmless: while it is
// remembered, a second command with it gets the first one's result.
type Command struct {
	Op   Op             `json:"op"`
	ID   string         `json:"id,omitempty"`
	At   keeperapi.Time `json:"at_ms"`
	Who  string         `json:"who,omitempty"`
	Why  string         `json:"why,omitempty"`
	From string         `json:"from,omitempty"`
	Body any            `json:"body,omitempty"`
}

// Needs returns the version that a keeper must support to read the command. A new operation or field gets its case
// here, with Version raised.
func (c *Command) Needs() int {
	switch b := c.Body.(type) {
	case Restoration:
		return max(VersionBase, b.Version)
	case keeperapi.Txn:
		if len(b.Tokens) > 0 || slices.ContainsFunc(b.Changes, isLasting) {
			return versionCompound
		}
	case keeperapi.TokenSet:
		if b.EventAgeMS != 0 {
			return versionCompound
		}
	case keeperapi.RolloutStart:
		if b.Compound() {
			return versionCompound
		}
	}
	return VersionBase
}

// Encode returns the command as it is replicated.
func Encode(c Command) ([]byte, error) {
	type versioned struct {
		V int `json:"v"`
		Command
	}
	b, err := json.Marshal(versioned{c.Needs(), c})
	if err != nil {
		return nil, fmt.Errorf("encode %s command: %w", c.Op, err)
	}
	if len(b) > CommandBytesMax {
		return nil, fmt.Errorf("encode %s command: %d bytes exceed the limit of %d: split it", c.Op, len(b), CommandBytesMax)
	}
	return b, nil
}

// command is a Command read back, its body still text.
type command struct {
	V int `json:"v"`
	Command
	Body json.RawMessage `json:"body"`
}

// decode reads and bounds the envelope. Of a command that is too new it returns
// the version.
func decode(b []byte) (*command, *keeperapi.Error) {
	if len(b) > CommandBytesMax {
		return nil, refuse(keeperapi.CodeTooLong, "the command has %d bytes, but the limit is %d: split it", len(b), CommandBytesMax)
	}
	c := &command{}
	err := strict(b, c) // reads on after what it does not know
	if c.V > Version || c.V < 1 && err == nil {
		return c, refuse(keeperapi.CodeVersion, "this keeper supports commands up to version %d, not %d: upgrade it", Version, c.V)
	}
	if err != nil {
		return nil, refuse(keeperapi.CodeMalformed, "cannot parse the command: check whether the Raft log is corrupt")
	}
	if c.At <= 0 || c.At > keeperapi.TimeMax {
		return nil, refuse(keeperapi.CodeMalformed, "the command has an invalid time: check the leader's clock")
	}
	for _, f := range []struct {
		name, text string
		max        int
	}{{"id", c.ID, 128}, {"who", c.Who, 128}, {"why", c.Why, 1024}, {"from", c.From, 256}} {
		if e := short(f.name, f.text, f.max); e != nil {
			return nil, e
		}
	}
	return c, nil
}

func strict(b []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(b))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return err
	}
	if _, err := d.Token(); err != io.EOF {
		return fmt.Errorf("unexpected data after the JSON value")
	}
	return nil
}
