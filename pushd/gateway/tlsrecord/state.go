// Package tlsrecord seals and opens the records of a TLS 1.3 connection whose
// handshake crypto/tls has done. All that such a connection needs from then on
// is a State of 216 bytes without a pointer, which can lie outside the heap and
// be handed to another process. The package does no input or output.
//
// It holds to RFC 8446, sections 4.6.3 (KeyUpdate), 5 (records), 6 (alerts) and
// 7.2 and 7.3 (keys), and is the server's side: whatever a client may send after
// the handshake besides data, alerts and KeyUpdate ends the connection.
package tlsrecord

import (
	"crypto/tls"
	"errors"
	"fmt"
)

// State is one connection, both directions. The zero value is none; Take makes
// one. It holds secrets: Wipe it when the connection ends, and keep its memory
// out of dumps. Use by one goroutine at a time.
type State struct {
	in, out half
	suite   uint8 // place in suites plus one; 0 none
	flags   flags
	alert   tls.AlertError // to be sent, with alertOwed
	idle    uint8          // records and messages in a row that brought nothing
	partial uint8          // bytes of a KeyUpdate that have come, without its last

	renewals uint8 // of keys, both ways; see Mark
	_        [2]byte
}

// half is one direction.
type half struct {
	seq    uint64 // of the next record
	secret [48]byte
	key    [32]byte
	iv     [12]byte
}

type flags uint8

const (
	updateOwed flags = 1 << iota // the peer waits for a KeyUpdate
	alertOwed                    // an alert is to be sent; nothing follows it
	outClosed                    // an alert has been sent: nothing may be sealed any more
	inClosed                     // the peer has closed its side, or broken the rules
	givenAway                    // another process has the keys: they must not be used here
)

const (
	headerLen  = 5
	tagLen     = 16
	contentMax = 1 << 14

	// Overhead is what a record adds to its content, in bytes.
	Overhead  = headerLen + 1 + tagLen
	recordMax = headerLen + contentMax + 256
)

// Content types.
const (
	typeChangeCipherSpec = 20
	typeAlert            = 21
	typeHandshake        = 22
	typeData             = 23
)

// Alerts that are sent.
const (
	closeNotify       tls.AlertError = 0
	unexpectedMessage tls.AlertError = 10
	badRecordMAC      tls.AlertError = 20
	recordOverflow    tls.AlertError = 22
	illegalParameter  tls.AlertError = 47
	decodeError       tls.AlertError = 50
	protocolVersion   tls.AlertError = 70
	userCanceled      tls.AlertError = 90 // only ever received
)

var (
	errNone   = errors.New("the TLS state is not initialized")
	errClosed = errors.New("this TLS connection has been closed for writing")
	errGone   = errors.New("this TLS connection has been handed over")
)

// usable tells whether the keys may be used here.
func (s *State) usable() error {
	switch {
	case s.flags&givenAway != 0:
		return errGone
	case s.suite == 0:
		return errNone
	}
	return nil
}

// Wipe forgets the connection and its secrets, also what c has kept of it.
func (s *State) Wipe(c *Ciphers) {
	c.forget(&s.in)
	c.forget(&s.out)
	*s = State{}
}

// Format tells nothing of the secrets, whatever the verb, so that a log cannot.
func (s State) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "TLS 1.3, %d in, %d out", s.in.seq, s.out.seq)
}
