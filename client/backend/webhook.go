package backend

import (
	"crypto/hmac"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// tolerance limits how long a recorded request can be replayed, and how far clocks may differ.
const tolerance = 5 * time.Minute

// Webhook is one request of a node. A node may repeat a request, with the same ID.
type Webhook struct {
	ID     string  `json:"-"`
	Node   string  `json:"node"`
	Epoch  string  `json:"epoch"`
	Events []Event `json:"events"`
}

// Event is described in docs/protocol/events.md. Its Type decides which fields are set.
type Event struct {
	Seq   uint64          `json:"seq"`
	Type  string          `json:"type"`
	At    time.Time       `json:"at"`
	User  string          `json:"user"`
	Users []string        `json:"users"`
	Group string          `json:"group"`
	Conn  string          `json:"conn"`
	Data  json.RawMessage `json:"data"`
	Ref   json.RawMessage `json:"ref"`
	Acked uint64          `json:"acked"`
	Order int64           `json:"order"`

	Unacked uint64 `json:"unacked"` // the seq of the message; ID, Event and Data are the message's
	ID      string `json:"id"`
	Event   string `json:"event"`
	Deleted bool   `json:"deleted"` // retention has deleted the message, so Data is null
}

// VerifyWebhook checks the signature and the age of a request, and returns its events. The secrets are
// the content of the node's --events-secret-file, one on each line. The body must be unchanged.
func VerifyWebhook(secrets string, header http.Header, body []byte) (Webhook, error) {
	id, timestamp := header.Get("webhook-id"), header.Get("webhook-timestamp")
	signed := false
	for secret := range strings.FieldsSeq(string(secretText([]byte(secrets)))) {
		text, ok := strings.CutPrefix(secret, "whsec_")
		key, err := base64.StdEncoding.DecodeString(text)
		if !ok || err != nil || len(key) < 24 {
			return Webhook{}, errors.New("invalid webhook secret: expected whsec_ followed by at least 24 bytes in base64")
		}
		want := []byte("v1," + base64.StdEncoding.EncodeToString(mac(key, []byte(id+"."+timestamp+"."), body)))
		for signature := range strings.FieldsSeq(header.Get("webhook-signature")) {
			signed = signed || hmac.Equal([]byte(signature), want)
		}
	}
	if !signed {
		return Webhook{}, errors.New("the webhook's signature does not match any secret: check the secret, and pass the body unchanged")
	}
	if seconds, err := strconv.ParseInt(timestamp, 10, 64); err != nil || time.Since(time.Unix(seconds, 0)).Abs() > tolerance {
		return Webhook{}, errors.New("the webhook's timestamp differs from the current time by more than 5 minutes: check the clocks")
	}
	var envelope struct{ Data Webhook }
	if err := json.Unmarshal(body, &envelope); err != nil {
		return Webhook{}, fmt.Errorf("read the webhook's body: %w", err)
	}
	envelope.Data.ID = id
	return envelope.Data, nil
}
