package access

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/pushfleet/pushfleet/internal/api/keeperapi"
	"github.com/pushfleet/pushfleet/internal/api/pushdapi"
	"github.com/pushfleet/pushfleet/pushd/meter/traffic"
)

// Bearers lets those in who send a token of the book; what they may is for next to
// ask, by From.
func (b *Book) Bearers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g, err := b.Bearer(keeperapi.BearerOf(r.Header), r.RemoteAddr)
		if err != nil {
			b.log.Debug("request refused", "from", r.RemoteAddr, "path", r.URL.Path, "err", err)
			Refuse(w, err)
			traffic.From(r.Context()).Refused(b.nameOf(keeperapi.BearerOf(r.Header)), CodeToken, err.Error())
			return
		}
		ctx, free := With(r.Context(), g)
		defer free()
		r.Header.Del("Authorization") // nobody behind has any use for it
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// CodeHeader repeats the code of a refusal in the response's header, where the node's own counters
// and the logs of a proxy can see it.
const CodeHeader = "Pushfleet-Error"

// MessageHeader is like CodeHeader for the first 200 bytes of the error message, in printable ASCII.
const MessageHeader = "Pushfleet-Error-Message"

// MarkRefused sets CodeHeader and MessageHeader.
func MarkRefused(w http.ResponseWriter, code, message string) {
	w.Header().Set(CodeHeader, code)
	w.Header().Set(MessageHeader, strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, message[:min(len(message), 200)]))
}

// Refuse answers with a refusal.
func Refuse(w http.ResponseWriter, err error) {
	e, ok := errors.AsType[*pushdapi.Error](err)
	if !ok {
		e = &pushdapi.Error{Status: http.StatusInternalServerError, Code: "failed", Message: err.Error()}
	}
	if e.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	if e.Status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "1")
	}
	MarkRefused(w, e.Code, e.Message)
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(e.Status)
	_ = json.NewEncoder(w).Encode(e) // the asker is gone; nobody to tell
}
