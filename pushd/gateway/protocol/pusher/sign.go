package pusher

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/push"
	"github.com/pushfleet/pushfleet/pushd/gateway/protocol"
)

// Sign returns the lower-case hex HMAC-SHA256 of a text.
func Sign(secret, text string) string {
	h := hmac.New(sha256.New, []byte(secret))
	h.Write([]byte(text))
	return hex.EncodeToString(h.Sum(nil))
}

// Signed reports whether one of the application's secrets has made a signature.
func (a *App) Signed(text, signature string) bool {
	for _, secret := range a.Secrets {
		if hmac.Equal([]byte(Sign(secret, text)), []byte(signature)) {
			return true
		}
	}
	return false
}

// authorizes checks the auth field of a command, KEY:SIGNATURE.
func (a *App) authorizes(text, auth string) bool {
	key, signature, _ := strings.Cut(auth, ":")
	return key == a.Key && a.Signed(text, signature)
}

// openedDigits is the width of ConnID.Opened in a socket ID.
const openedDigits = 10

// SocketID returns the digits, dot, digits by which SDKs know a connection. Clients' signatures never expire, so
// only an ID that is never used again prevents their replay: it has the node's epoch, the handle, and the time of
// the accept, because handles repeat.
func SocketID(id protocol.ConnID) string {
	epoch, _ := strconv.ParseUint(id.Epoch, 36, 64) // push.EpochLen letters and digits
	return fmt.Sprintf("%d.%d%0*d", epoch, id.Handle, openedDigits, id.Opened)
}

// ParseSocketID reads what SocketID returns. It is false for any other text.
func ParseSocketID(text string) (id protocol.ConnID, ok bool) {
	first, second, _ := strings.Cut(text, ".")
	cut := max(0, len(second)-openedDigits)
	epoch, _ := strconv.ParseUint(first, 10, 64) // the comparison below finds all errors
	handle, _ := strconv.ParseUint(second[:cut], 10, 64)
	opened, _ := strconv.ParseUint(second[cut:], 10, 32)
	id = protocol.ConnID{ConnID: push.ConnID{Epoch: strconv.FormatUint(epoch, 36), Handle: push.Handle(handle)}, Opened: uint32(opened)}
	return id, len(id.Epoch) == push.EpochLen && SocketID(id) == text
}
