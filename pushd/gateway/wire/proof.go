package wire

import (
	"strconv"
	"strings"
)

// Proof is the part of a position with which a client shows what it has had, apart from messages. It has the form
// [.TURN][_TICKET], and follows the epoch, where the libraries of release 0.9.0 leave it intact.
type Proof string

// ProofMax is the length of the longest proof, in bytes.
const ProofMax = 2 * (64 + 6*1024) // two tickets with all their tags

const (
	turnMark   = "."
	ticketMark = "_"
)

// cutProof splits the first part of a position.
func cutProof(text string) (epoch string, _ Proof, ok bool) {
	at := strings.IndexAny(text, turnMark+ticketMark)
	if at < 0 {
		return text, "", true
	}
	return text[:at], Proof(text[at:]), len(text)-at <= ProofMax && strings.Trim(text[at:], base36+turnMark+ticketMark) == ""
}

// Turn returns the number up to which the client has had the join and leave frames of its node, or 0.
func (p Proof) Turn() int64 {
	text, _, _ := strings.Cut(string(p), ticketMark)
	if text == "" {
		return 0
	}
	turn, _ := strconv.ParseInt(text[len(turnMark):], 36, 64)
	return turn
}

// Ticket returns the text that shows since when the client has been in its groups, or "".
func (p Proof) Ticket() string {
	_, ticket, _ := strings.Cut(string(p), ticketMark)
	return ticket
}

// WithTurn returns the proof with another turn.
func (p Proof) WithTurn(turn int64) Proof { return proofOf(turn, p.Ticket()) }

// WithTicket returns the proof with another ticket.
func (p Proof) WithTicket(ticket string) Proof { return proofOf(p.Turn(), ticket) }

func proofOf(turn int64, ticket string) Proof {
	text := ""
	if turn != 0 {
		text = turnMark + strconv.FormatInt(turn, 36)
	}
	if ticket != "" {
		text += ticketMark + ticket
	}
	return Proof(text)
}
